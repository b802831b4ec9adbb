package operator

import (
	"github.com/posener/complete"

	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

// bindingFlags are the flags of "operator url" for an External Account Binding, which some ACME servers require.
type bindingFlags struct{ id, key string }

func (b *bindingFlags) define(f *cli.Flags) {
	f.String(&b.id, "acme-eab-id", "", complete.PredictAnything,
		"key `ID` of the External Account Binding that the ACME server requires")
	f.String(&b.key, "acme-eab-key", "", complete.PredictFiles("*"),
		"its HMAC `key`; @file reads it from a file, @- from standard input")
}

// request returns the request for a change of the settings, with the binding if the flags give one.
func (b *bindingFlags) request(env *cli.Env, change *hostnamepb.Settings) (*hostnamepb.SetSettingsRequest, error) {
	if (b.id == "") != (b.key == "") {
		return nil, cli.Usagef("-acme-eab-id and -acme-eab-key need each other")
	}
	key, err := cli.ReadTrimmed(env, b.key)
	return &hostnamepb.SetSettingsRequest{Settings: change, AcmeEabId: b.id, AcmeEabKey: key}, err
}

// describeBinding returns the end of the sentence that names the ACME server.
func describeBinding(settings *hostnamepb.Settings) string {
	if id := settings.GetAcmeEabId(); id != "" {
		return ", for the external account " + output.Escape(id)
	}
	return ""
}
