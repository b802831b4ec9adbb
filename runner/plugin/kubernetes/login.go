package kubernetes

import (
	"crypto/sha256"
	"fmt"

	// This import registers the provider "oidc". For "gcp" and "azure" it adds errors that name their replacements.
	_ "k8s.io/client-go/plugin/pkg/client/auth"
	"k8s.io/client-go/rest"
)

// useAuthProvider makes a client log in with the auth-provider of its kubeconfig, if that has one.
//
// Left to itself, client-go keeps the first OIDC tokens for an address as long as the process lives. A runner
// would miss a new login, and use the login of one kubeconfig for all others. So the address under which the tokens are
// kept gets a hash of the login.
func useAuthProvider(config *rest.Config) error {
	if config.AuthProvider == nil {
		return nil
	}
	login := sha256.Sum256(fmt.Append(nil, config.AuthProvider.Config))
	address := fmt.Sprintf("%s#%x", config.Host, login)
	provider, err := rest.GetAuthProvider(address, config.AuthProvider, config.AuthConfigPersister)
	if err != nil {
		return err
	}
	config.AuthProvider = nil
	config.Wrap(provider.WrapTransport)
	return nil
}
