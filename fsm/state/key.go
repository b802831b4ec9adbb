package state

import (
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

// key builds an index key whose byte order is the order of its parts. No key
// is a prefix of another of the same shape, so that a prefix of parts finds
// exactly the rows that have them.
type key []byte

// Within a string a zero byte is followed by escaped; a string ends with two
// zero bytes.
const escaped = 0xff

// keyCapacity is a number of bytes that is enough for most keys.
const keyCapacity = 32

func (k key) str(s string) key {
	if cap(k) == 0 {
		k = make(key, 0, max(keyCapacity, len(s)+2))
	}
	for i := 0; i < len(s); i++ {
		k = append(k, s[i])
		if s[i] == 0 {
			k = append(k, escaped)
		}
	}
	return append(k, 0, 0)
}

// strPrefix appends s without its terminator, so that the key is a prefix of the keys of all strings that begin with s.
func (k key) strPrefix(s string) key {
	k = k.str(s)
	return k[:len(k)-2]
}

func (k key) num(n uint64) key {
	return binary.BigEndian.AppendUint64(k, n)
}

// time appends a time at or after 1970. An unset time sorts first.
func (k key) time(t *timestamppb.Timestamp) key {
	if t == nil {
		return k.num(0)
	}
	return k.instant(t.AsTime())
}

func (k key) instant(t time.Time) key {
	return k.num(uint64(max(t.UnixNano(), 0)))
}
