//go:build hosts

package hosts

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/must"
)

// rowsCompose is an app with MariaDB, whose files are in the only volume.
const rowsCompose = `services:
  rows:
    build: .
    restart: always
    ports: ["8080:80"]
    depends_on: [db]
  db:
    image: mariadb:10.11
    restart: always
    environment:
      MARIADB_DATABASE: shop
      MARIADB_USER: shop
      MARIADB_PASSWORD: example-password
      MARIADB_ROOT_PASSWORD: example-root-password
    volumes: ["db:/var/lib/mysql"]
volumes:
  db:
`

// rowsApp answers as the app on SQLite does. Each of its rows has 100 bytes.
const rowsApp = `<?php
$db = new mysqli('db', 'shop', 'example-password', 'shop');
if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    $db->execute_query('INSERT INTO notes (name, ballast) VALUES (?, random_bytes(70))', [$_POST['name']]);
    http_response_code(201);
    exit;
}
$db->query('CREATE TABLE IF NOT EXISTS notes (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(64), ballast BINARY(70))');
echo implode("\n", array_column($db->query('SELECT name FROM notes')->fetch_all(), 0));
`

// TestCostOfARowOfMariaDB compares what three machines write to their disks for a confirmed row with release 0.4. Each
// release gets a lab of its own, in which it makes the stores.
func TestCostOfARowOfMariaDB(t *testing.T) {
	var released, ours float64
	t.Run("release 0.4", func(t *testing.T) { released = costOfARow(startWith(t, "0.4")) })
	t.Run("this build", func(t *testing.T) {
		l := Start(t, Ready)
		l.Init()
		ours = costOfARow(l)
	})
	if released == 0 || ours == 0 {
		t.Fatal("the comparison needs the figures of both releases")
	}
	t.Logf("this build writes %.2f times as much as release 0.4", ours/released)
	if ours > 0.4*released && *bars {
		t.Error("the bar is 0.4 times")
	}
}

// costOfARow returns the KiB that all machines write for each row, which one visitor sends back to back.
func costOfARow(l *Lab) float64 {
	// The time must cover what copies and MariaDB do only now and then.
	const span = time.Minute
	const addFiles = `cd %s && mkdir others && head -c 5000000 /dev/urandom | split --bytes=5000 - others/`

	dockerfile := filesOf(l, "testdata/shop")["Dockerfile"]
	upIn(l, "rows", map[string]string{"compose.yaml": rowsCompose, "Dockerfile": dockerfile, "index.php": rowsApp})
	v := awaitVolumes(l, "rows", isWhole)
	l.Machine(v.GetWriter()).Run(fmt.Sprintf(addFiles, copiespb.Path(v.GetId())))
	awaitText(l, v.GetWriter(), urlOf("rows"))
	ledger := NewLedger(notes(urlOf("rows")), l.Dial)
	client := DialFunc(l.Dial).clientOf(Addr(v.GetWriter()))
	writeFor := func(span time.Duration) (rows float64) {
		for began := time.Now(); time.Since(began) < span; rows++ {
			must.NoError(l.t, ledger.write(l.t.Context(), client))
		}
		return rows
	}
	writeFor(span / 3) // The copies take the other files meanwhile.
	awaitVolumes(l, "rows", isWhole)

	before := writtenKiB(l)
	rows := writeFor(span)
	cost := (writtenKiB(l) - before) / rows
	l.t.Logf("%.0f KiB for each of %.0f rows", cost, rows)
	_, err := ledger.Verify(l.t.Context())
	must.NoError(l.t, err)
	return cost
}

// writtenKiB returns what the disks of all machines have got. Each has a store and its log, besides Docker's data.
func writtenKiB(l *Lab) (kib float64) {
	const sectors = `awk '{ print $7 }' /sys/block/$(basename $(findmnt --nofsroot -no SOURCE /var/lib/docker))/stat`
	for _, m := range l.Machines {
		kib += measure(l.t, m, sectors, `(\d+)`) / 2
	}
	return kib
}
