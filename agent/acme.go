package agent

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"strconv"
)

// acmeAccount returns the key of the cluster's account with ACME servers. It is derived from the cluster's
// secrets, so every leader has the same key.
func (a *Agent) acmeAccount() (crypto.Signer, error) {
	for n := 0; ; n++ {
		secret, err := a.cluster.Secrets.Derive("acme account " + strconv.Itoa(n))
		if err != nil {
			return nil, err
		}
		// One secret in four billion is not a valid key. The loop then derives the next secret.
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), secret); err == nil {
			return key, nil
		}
	}
}
