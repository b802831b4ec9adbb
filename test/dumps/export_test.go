package dumps

import (
	"strings"

	"waypoint/database"
)

func readsOnlyCompleteExports(m *member) {
	m.sql("postgres", "postgres", "DROP DATABASE old")
	m.sql("app", "app", `CREATE SCHEMA shop; ALTER DATABASE app SET search_path = shop;
		CREATE TABLE shop.orders (id serial, note text); INSERT INTO shop.orders (note) VALUES ('grüß'), ('hidden');
		ALTER TABLE shop.orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
		CREATE POLICY first ON shop.orders USING (id = 1); SELECT lo_from_bytea(7000, 'large')`)
	dump := m.must("", database.Command(database.ActionDump)...)
	m.sql("app", "app", "UPDATE orders SET note = 'later'; ALTER DATABASE app RESET ALL")

	for _, size := range []int{len(dump) / 2, len(dump) - 1} {
		m.refuses("nothing was imported", dump[:size], "dump", "replace")
	}
	m.answers("SELECT note FROM shop.orders", "later")
	m.imports(dump, "dump", "replace")
	m.answers(`ALTER TABLE orders DISABLE ROW LEVEL SECURITY;
		SELECT string_agg(note, ' ' ORDER BY id), nextval('orders_id_seq'), encode(lo_get(7000), 'escape') FROM orders`, "grüß hidden|3|large")

	m.sql("postgres", "postgres", "CREATE DATABASE old OWNER app")
	if out := m.must("", database.Command(database.ActionDump)...); !strings.Contains(out, "not these: old.") {
		m.Errorf("the export does not name the database that it leaves out: %.200q", out)
	}
}
