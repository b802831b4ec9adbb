package dockerfile

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
)

// secretRounds makes it costly to guess a weak secret from its digest, which other users of the machine can see.
const secretRounds = 100_000

// secretsKey returns the arguments that keep a build from the cached steps of builds with other secrets. BuildKit leaves the
// values of secrets out of its cache keys (https://docs.docker.com/build/cache/invalidation/#build-secrets). The names of
// extra hosts are in the key of each RUN step, need no line in the Dockerfile, and do not get into the image.
func (b *Body) secretsKey(project string) ([]string, error) {
	if len(b.Secrets) == 0 {
		return nil, nil
	}

	const size = 12
	digest, err := pbkdf2.Key(sha256.New, fmt.Sprintf("%q", b.Secrets), []byte("build secrets of "+project), secretRounds, size)
	if err != nil {
		return nil, fmt.Errorf("hash the secrets of the build: %w", err)
	}
	return []string{fmt.Sprintf("--add-host=%x.secrets.invalid:127.0.0.1", digest)}, nil
}
