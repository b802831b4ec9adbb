package kubernetes

import (
	"crypto/sha256"
	"fmt"

	_ "k8s.io/client-go/plugin/pkg/client/auth" // "oidc", and for "gcp" and "azure" what has replaced them
	"k8s.io/client-go/rest"
)

// useAuthProvider makes a client log in with the auth-provider of its kubeconfig, if that has one.
//
// Left to itself, client-go keeps the first OIDC tokens for an address as long as the process lives. A runner
// would miss a new login, and use the login of one kubeconfig for all others. So the login is a part of the address.
func useAuthProvider(config *rest.Config) error {
	if config.AuthProvider == nil {
		return nil
	}
	login := sha256.Sum256(fmt.Append(nil, config.AuthProvider.Config))
	provider, err := rest.GetAuthProvider(fmt.Sprintf("%s#%x", config.Host, login), config.AuthProvider, config.AuthConfigPersister)
	if err != nil {
		return err
	}
	config.AuthProvider = nil
	config.Wrap(provider.WrapTransport)
	return nil
}
