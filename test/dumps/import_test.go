package dumps

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestImport(t *testing.T) {
	m := startMember(t)
	m.subtest("changes no text", changesNoText)
	m.subtest("takes the usual dumps", takesUsualDumps)
	m.subtest("takes SQL written by hand", takesHandwrittenSQL)
	m.subtest("brings settings or names them", bringsSettings)
	m.subtest("drops nothing without -replace", dropsNothingUnasked)
	m.subtest("changes nothing after bad input", survivesBadInput)
	m.subtest("reads only complete exports", readsOnlyCompleteExports)
}

// misleadingText returns lines and quotes that mean something outside of a value.
func misleadingText(random *rand.Rand) string {
	parts := []string{
		"\nBEGIN;\n", "\nCOMMIT;\n", "\nROLLBACK;\n", "\nALTER TABLE t OWNER TO x;\n", "\nCREATE SCHEMA public;\n", "\nCOPY t FROM stdin;\n", "\n\\.\n",
		"\n\\connect x\n", "\n\\restrict x\n", "\nCREATE DATABASE x;\n", "\nSET transaction_timeout = 0;\n", "\n-- Name: t; Type: ACL; Schema: -\n",
		"\n-- PostgreSQL database dump\n", "\n-- PostgreSQL database dump complete\n",
		"'", "''", `"`, `\`, `\'`, "E'", "$$", "$_$", "$a", "/*", "*/", "--", "(", ")", ";", "\r\n", "\n\n", " ", "grüß",
	}
	var text strings.Builder
	for range 1 + random.IntN(12) {
		text.WriteString(parts[random.IntN(len(parts))])
	}
	return text.String()
}

func changesNoText(m *member) {
	const seed = 1
	random := rand.New(rand.NewPCG(seed, 0))
	var script strings.Builder
	script.WriteString("SET check_function_bodies = off; CREATE TABLE notes (id int, body text);\n")
	for i := range 60 {
		fmt.Fprintf(&script, `SELECT format('INSERT INTO notes VALUES (%[1]d, %%L)', text),
			format('CREATE FUNCTION quoted%[1]d() RETURNS void LANGUAGE plpgsql AS %%L', text),
			format('CREATE FUNCTION atomic%[1]d(a int) RETURNS text BEGIN ATOMIC SELECT 1; SELECT CASE WHEN a > 0 THEN %%L END; END', text),
			format('CREATE VIEW view%[1]d AS SELECT %%L::text AS %%I', text, left(text, 30)), format('COMMENT ON VIEW view%[1]d IS %%L', text)
			FROM convert_from('\x%[2]s', 'UTF8') AS text \gexec`+"\n", i, hex.EncodeToString([]byte(misleadingText(random))))
	}
	m.source(script.String())
	const texts = `SELECT md5(string_agg(text, '|' ORDER BY text)), count(*) FROM (
		SELECT id || body FROM notes
		UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace
		UNION ALL SELECT pg_get_viewdef(oid) || obj_description(oid, 'pg_class') FROM pg_class WHERE relname ~ '^view\d') AS texts (text)`
	want := m.source(texts)
	for _, options := range []string{"", "--inserts", "--format=custom", "--inserts --disable-dollar-quoting"} {
		m.imports(m.dump(options), "dump", "replace")
		m.answers(texts, want)
	}
	m.source("ALTER DATABASE old SET standard_conforming_strings = off")
	m.imports(m.dump("--inserts"), "dump", "replace")
	m.answers(texts, want)
}

// shop has objects that a schema does not contain, and a view that pg_dump must write in two parts.
const shop = `CREATE EXTENSION pgcrypto; CREATE TABLE items (id serial PRIMARY KEY, name text, hash bytea DEFAULT digest('', 'md5'));
	INSERT INTO items (name) VALUES ('hat'); GRANT SELECT ON items TO postgres; CREATE VIEW names AS SELECT id, name FROM items GROUP BY id;
	SELECT lo_from_bytea(7, 'large'); CREATE PUBLICATION changes FOR TABLE items; CREATE FOREIGN DATA WRAPPER elsewhere`

func takesUsualDumps(m *member) {
	m.source(shop)
	check := func() {
		m.Helper()
		m.answers("UPDATE items SET name = name; SELECT name, (SELECT rolsuper FROM pg_roles WHERE rolname = user) FROM names", "hat|f")
	}
	m.imports(sourceURL+"\n", "url")
	check()
	m.answers("SELECT convert_from(lo_get(7), 'UTF8')", "large")
	for _, options := range []string{
		"--clean", "--clean --if-exists --create", "--clean --schema=public --quote-all-identifiers", "--use-set-session-authorization | gzip", "--format=tar | gzip",
	} {
		m.imports(m.dump(options), "dump", "replace")
		check()
	}

	// What pg_dump 18 adds, whatever the server's version is.
	newest := "\\restrict abc\nSET transaction_timeout = 0;\n" + m.dump("| grep -v 'restrict '") +
		"SELECT * FROM pg_catalog.pg_restore_relation_stats(\n\t'version', '180000'::integer\n);\n\\unrestrict abc\n"
	m.imports(newest, "dump", "replace")
	check()

	m.source("CREATE SCHEMA extensions; ALTER EXTENSION pgcrypto SET SCHEMA extensions")
	m.imports(m.dump(""), "dump", "replace")
	m.answers("SELECT length(extensions.digest('', 'md5'))", "16")
}

func takesHandwrittenSQL(m *member) {
	m.imports("\ufeff"+`begin; create table t (owner text); /* commit; /* nested */ rollback; */
		alter table t rename owner to note;
		\set word 'set'
		insert into t values (:'word'), (E'\'; commit; '); savepoint s; delete from t; rollback to s;
		grant select on t to old;
		copy t from stdin; -- rows follow
commit;
\.
		commit; -- without a line end`, "dump")
	m.answers("SELECT string_agg(note, '|' ORDER BY note), (SELECT relacl::text ~ 'old=r' FROM pg_class WHERE relname = 't') FROM t", "'; commit; |commit;|set|t")
}

func bringsSettings(m *member) {
	m.source(`CREATE SCHEMA shop; CREATE TABLE shop.orders (); ALTER DATABASE old SET search_path = shop, public; ALTER DATABASE old SET app.motto = 'it''s $text$';
		ALTER DATABASE old SET synchronous_commit = off; ALTER DATABASE old SET default_transaction_read_only = on;
		ALTER ROLE old IN DATABASE old SET work_mem = '5MB'; ALTER ROLE old SET timezone = 'Asia/Tokyo'`)
	const settings = "SELECT count(*), current_setting('app.motto'), current_setting('synchronous_commit'), current_setting('transaction_read_only') FROM orders"
	out := m.imports(sourceURL+"\n", "url")
	m.answers(settings, "0|it's $text$|on|off")
	for _, name := range []string{"synchronous_commit", "default_transaction_read_only", "work_mem", "TimeZone"} {
		if !strings.Contains(out, "Left out the setting "+name) {
			m.Errorf("%s is not named in\n%s", name, out)
		}
	}
	m.sql("postgres", "app", "ALTER DATABASE app RESET ALL")
	m.imports(m.dump("--format=custom"), "dump", "replace")
	m.answers(settings, "0|it's $text$|on|off")
}

func dropsNothingUnasked(m *member) {
	m.sql("postgres", "app", `CREATE EXTENSION dblink; CREATE TABLE of_extension (); ALTER EXTENSION dblink ADD TABLE of_extension`)
	m.sql("app", "app", `CREATE SCHEMA mine; CREATE SEQUENCE mine.numbers; CREATE FUNCTION answer() RETURNS int RETURN 42; SELECT lo_from_bytea(8, 'mine')`)
	const mine = "SELECT answer(), is_called, length(lo_get(8)), dblink_get_connections() IS NULL FROM mine.numbers"
	m.source("CREATE TABLE items (); CREATE FUNCTION answer() RETURNS int RETURN 0")
	m.refuses("add -replace", m.dump("--clean --if-exists"), "dump")
	m.source("DROP FUNCTION answer")
	m.imports(m.dump("--clean"), "dump")
	m.answers(mine, "42|f|4|t")
	m.refuses("has tables already (1)", m.dump(""), "dump")
}

func survivesBadInput(m *member) {
	empty := m.dump("")
	m.source("CREATE TABLE items AS SELECT 'other' AS name")
	m.sql("app", "app", "CREATE TABLE items AS SELECT 'precious' AS name")
	plain, custom := m.dump(""), m.dump("--format=custom")
	for input, want := range map[string]string{
		"":                                    "the dump is empty",
		"\n-- nothing\n":                      "the dump is empty",
		empty:                                 "add -allow-empty",
		plain[:strings.Index(plain, "COPY ")]: "incomplete",
		custom[:len(custom)-20]:               "nothing was imported",
		m.dump("| gzip | head -c -4"):         "nothing was imported",
		"CREATE TABLE t (a text); COPY t FROM stdin;\ncut off": "incomplete",
		plain + "SELECT nonsense;":                             fmt.Sprintf(":%d: ERROR", 1+strings.Count(plain, "\n")),
		"ROLLBACK; DROP TABLE items;":                          "would end the transaction",
		"CREATE TABLE t ();\n\\q\n":                            `the command \q`,
		"\\set ON_ERROR_STOP off\nSELECT nonsense;":            "nothing was imported",
		"\\connect old\nDROP TABLE items;":                     "another database",
		"C\x00R\x00E\x00":                                      "UTF-16",
		m.must("", "pg_dumpall", "--globals-only"):             "pg_dumpall",
	} {
		m.refuses(want, input, "dump", "replace")
	}
	m.answers("SELECT name, (SELECT rolsuper FROM pg_roles WHERE rolname = user) FROM items", "precious|f")
	m.imports(empty, "dump", "replace", "allow-empty")
	m.answers("SELECT to_regclass('items') IS NULL", "t")
}
