package state

import "waypoint/api/bucketpb"

func bucketTable() *table[*bucketpb.Settings] {
	return &table[*bucketpb.Settings]{
		name: "bucket",
		id:   func(k key, _ *bucketpb.Settings) key { return k.str("settings") },
	}
}

// BucketAAD is the associated data of the sealed secrets of the cluster's bucket.
func BucketAAD() []byte { return []byte("bucket") }

// Bucket returns the settings of the cluster's bucket, or nil if it has none.
func (tx *Tx) Bucket() *bucketpb.Settings { return tx.tables.bucket.get(tx, key{}.str("settings")) }
