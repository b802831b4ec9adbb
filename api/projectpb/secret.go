package projectpb

// Current returns the value that is in use, or nil if the secret has none. The receiver may be nil.
func (x *GeneratedSecret) Current() *SecretValue {
	values := x.GetValues()
	if len(values) == 0 {
		return nil
	}
	return values[len(values)-1]
}

// SecretNamed returns the secret with the name, or nil.
func SecretNamed(secrets []*GeneratedSecret, name string) *GeneratedSecret {
	for _, secret := range secrets {
		if secret.GetName() == name {
			return secret
		}
	}
	return nil
}
