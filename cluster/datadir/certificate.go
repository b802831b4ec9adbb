package datadir

import (
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"

	"waypoint/internal/atomicfile"
	"waypoint/internal/seal"
)

// sealedKey is the type of the PEM block in ca.key.
const sealedKey = "SEALED PRIVATE KEY"

// SaveCertificate replaces node.crt, given in DER.
func (d *Dir) SaveCertificate(certs [][]byte) error {
	return writePEM(d.file(fileCert), certificates(certs)...)
}

// SaveTrusted replaces ca.crt, given in DER.
func (d *Dir) SaveTrusted(cas [][]byte) error {
	return writePEM(d.file(fileCA), certificates(cas)...)
}

// CA is a certificate authority as the node keeps it to renew its certificate.
type CA struct {
	SealedKey []byte
	Chain     [][]byte // DER; its own certificate first
}

// SaveCA replaces ca.key.
func (d *Dir) SaveCA(ca *CA) error {
	blocks := append(certificates(ca.Chain), &pem.Block{Type: sealedKey, Bytes: ca.SealedKey})
	return writePEM(d.file(fileCAKey), blocks...)
}

// CA returns the cluster's CA. It returns nil if the directory has no CA, as when the node has not run yet.
func (d *Dir) CA() (*CA, error) {
	data, err := os.ReadFile(d.file(fileCAKey))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	ca := &CA{}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == sealedKey {
			ca.SealedKey = block.Bytes
		} else {
			ca.Chain = append(ca.Chain, block.Bytes)
		}
	}
	if ca.SealedKey == nil || len(ca.Chain) == 0 {
		return nil, errors.New("it does not hold a key and certificates")
	}
	return ca, nil
}

// SaveGossipKey replaces gossip.key.
func (d *Dir) SaveGossipKey(key []byte) error {
	return atomicfile.Write(d.file(fileGossip), []byte(hex.EncodeToString(key)+"\n"), fileMode)
}

// SaveKeyring replaces root.keyring.
func (d *Dir) SaveKeyring(keys *seal.Keyring) error { return keys.Save(d.file(fileKeyring)) }
