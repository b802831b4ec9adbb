package setup

import "testing"

func TestRestoreNamesAnotherCPUAndAnotherRelease(t *testing.T) {
	machines := empty(t, "d", "e")
	r := &Restore{Release: release, SitesByArch: map[string][]string{"amd64": {"shop/default"}}}
	wantEqual(t, len(checkPrograms(machines, r)), 0)
	r.SitesByArch["arm64"] = []string{"blog/default"}
	machines[1].newRelease = "0.9.0"
	wantText(t, checkPrograms(machines, r).Error(),
		"2 problems", "blog/default need an arm64 CPU, but the machines have amd64", "e (root@e): it would get release 0.9.0")
}

func TestRestoreNeedsRoomForEachCopy(t *testing.T) {
	const gib = 1 << 30
	machines := empty(t, "d", "e", "f")
	free := map[*facts]uint64{machines[0]: 20 * gib, machines[1]: 5 * gib, machines[2]: 20 * gib}
	data := []Data{{Name: "volume small", Bytes: gib, Copies: 3}, {Name: "volume big", Bytes: 15 * gib, Copies: 2}}
	wantEqual(t, len(checkRoom(machines, free, data)), 0)
	wantEqual(t, len(checkRoom(machines[:1], free, data)), 0)
	data[1].Copies = 3
	wantText(t, checkRoom(machines, free, data).Error(), "1 problem", "e (root@e): its disk is too small", "for volume big")
}

func TestInterruptedRestoreGoesOnWithTheSameFirstServer(t *testing.T) {
	s := &survey{machines: empty(t, "d", "e", "f"), wishes: Wishes{Restores: true}}
	s.machines[1].firstStart = bootstrap
	s.machines[1].data = serverData{pending: "restore", files: []string{"pending.json", "raft"}}
	p := planOf(t, s)
	wantEqual(t, roles(p), "d:join e:bootstrap f:join")
	wantText(t, p.serverConfigOf(p.Machines[1]), `url_addr = ":443"`, `url_http_addr = ":80"`, `dns_addr = ":53"`)
}
