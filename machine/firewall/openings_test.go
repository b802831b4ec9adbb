package firewall

import (
	"context"
	"slices"
	"strings"
	"testing"
)

func TestFrontendsLeaveTheRulesOfAdminsAlone(t *testing.T) {
	for _, test := range []struct {
		name, listing string
		want          []string
	}{
		{
			ufw, "Added user rules:\nufw limit 25\nufw allow 993/tcp\nufw allow 2222/udp\nufw allow 1883/tcp comment 'Waypoint app'\n",
			[]string{"ufw delete allow 1883/tcp", "ufw allow 2222/tcp comment Waypoint app"},
		},
		{
			firewalld, "25/tcp 993/tcp 2222/udp 1883/tcp\n",
			[]string{
				"firewall-cmd --remove-port=1883/tcp", "firewall-cmd --permanent --remove-port=1883/tcp",
				"firewall-cmd --add-port=2222/tcp", "firewall-cmd --permanent --add-port=2222/tcp",
			},
		},
	} {
		var commands []string
		f := &Frontend{name: test.name, run: func(_ context.Context, args ...string) (string, error) {
			commands = append(commands, strings.Join(args, " "))
			return test.listing, nil
		}}
		var saved []uint16
		err := f.Follow(t.Context(), []uint16{25, 2222}, []uint16{1883}, func(added []uint16) error {
			saved = slices.Clone(added)
			return nil
		})
		if err != nil || !slices.Equal(commands[1:], test.want) || !slices.Equal(saved, []uint16{2222}) {
			t.Errorf("%s has run %q and saved %v: %v", test.name, commands, saved, err)
		}
	}
}
