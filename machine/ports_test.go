package machine

import (
	"slices"
	"testing"
)

func TestSSHPorts(t *testing.T) {
	for config, want := range map[string][]uint32{
		"":                                    {22},
		"#Port 2200\nGatewayPorts no":         {22},
		"Port 2200\n  port=22\nPORT \"2200\"": {22, 2200},
		"Port 2200\nListenAddress ::1\n":      {2200},
		"ListenAddress [::1]:2201\n":          {22, 2201},
	} {
		if got := sshPorts(config); !slices.Equal(got, want) {
			t.Errorf("%q has the ports %v, want %v", config, got, want)
		}
	}
}
