package membership

import (
	"reflect"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

// A text that parses as a join token is unchanged by encoding and parsing it
// again.
func FuzzParseJoinToken(f *testing.F) {
	real := &JoinToken{ClusterID: "C", Fingerprint: "sha256:00", TokenID: "T", Secret: []byte("s"), Addrs: []string{"h:1"}}
	text, err := real.Encode()
	must.NoError(f, err)
	f.Add(text)
	f.Add(" " + text + "\n")
	f.Add("wpj_e30")
	f.Add("wpj_bnVsbA")
	f.Add("wpj_bnVsbA.c2VjcmV0")
	f.Add("wp1_x_y")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseJoinToken(text)
		if err != nil {
			if !errs.Is(err, errs.Invalid) || token != nil {
				t.Fatalf("got %+v, %v", token, err)
			}
			return
		}
		written, err := token.Encode()
		must.NoError(t, err)
		if again, err := ParseJoinToken(written); err != nil || !reflect.DeepEqual(again, token) {
			t.Fatalf("%+v became %+v, %v", token, again, err)
		}
	})
}
