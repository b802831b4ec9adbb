package rank

import "testing"

func TestContainersWithoutTheLabelHaveAClass(t *testing.T) {
	for want, all := range map[Class][]map[string]string{
		Build:   {{"waypoint.pack": ""}},
		Preview: {{"waypoint.workspace": "pr-4", "waypoint.database": "1"}},
		App:     {nil, {Label: "unknown"}, {"waypoint.workspace": "pr-old", "waypoint.exclusive": "port 80"}},
		Data:    {{"waypoint.database": "1"}, {"waypoint.exclusive": "volume a"}, {Label: "data", "waypoint.workspace": "pr-4"}},
	} {
		for _, labels := range all {
			if got := Of(labels); got != want {
				t.Errorf("%v is %s, want %s", labels, got, want)
			}
		}
	}
}
