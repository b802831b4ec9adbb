package catalog

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/catalogpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/test/must"
)

const services = "services:\n  web: {image: web}\n"

// read returns the templates among files, and why the others are left out. A text such as "-> target" is a link.
func read(t *testing.T, files map[string]string) (templates []*catalogpb.Template, skipped map[string]string, err error) {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			must.NoError(t, os.Symlink(target, path))
		} else {
			must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
	root, err := os.OpenRoot(dir)
	must.NoError(t, err)
	defer root.Close()
	skipped = map[string]string{}
	templates, err = Read(t.Context(), root, func(name string, why error) { skipped[name] = why.Error() })
	return templates, skipped, err
}

func TestBothLayoutsAreRead(t *testing.T) {
	const header = "# documentation: https://wiki.test/docs\r\n# slogan: \"Notes: for all.\"\n# category: Docs\n# tags: wiki, docs\n# logo: svgs/w.svg\n\n"
	got, skipped, err := read(t, map[string]string{
		"templates/compose/my-wiki.yaml":     header + services + "# ignore: true\n",
		"public/svgs/w.svg":                  "<svg/>",
		"blueprints/blog/docker-compose.yml": services,
		"blueprints/blog/template.toml":      "[config]",
		"blueprints/blog/meta.json":          `{"name": "A\nBlog", "tags": 1, "links": {"website": "javascript:go()", "docs": "http://blog.test"}}`,
		"blueprints/README.md":               "",
	})
	must.NoError(t, err)
	want := []*catalogpb.Template{{
		Id: "my-wiki", Name: "My wiki", Description: "Notes: for all.", Tags: []string{"docs", "wiki"}, Link: "https://wiki.test/docs",
		Logo: []byte("<svg/>"), LogoFormat: catalogpb.LogoFormat_LOGO_FORMAT_SVG, Compose: header + services + "# ignore: true\n",
	}, {Id: "blog", Name: "A Blog", Link: "http://blog.test", Compose: services, Manifest: "[config]"}}
	if len(skipped) > 0 || !proto.Equal(&catalogpb.SearchResponse{Templates: got}, &catalogpb.SearchResponse{Templates: want}) {
		t.Errorf("got %v without %v", got, skipped)
	}
}

func TestUnusableTemplatesAreLeftOutAndNoLinkIsFollowed(t *testing.T) {
	got, skipped, err := read(t, map[string]string{
		"templates/compose/good.yaml":        "# logo: svgs/w.svg\n" + services,
		"public/svgs":                        "-> ../private",
		"private/w.svg":                      "<svg/>",
		"private/docker-compose.yml":         services,
		"private/template.toml":              "",
		"templates/compose/up.yaml":          "# logo: ../private/w.svg\n" + services,
		"templates/compose/good.yml":         services,
		"templates/compose/link.yaml":        "-> good.yaml",
		"templates/compose/old.yaml":         "# ignore: true\n" + services,
		"templates/compose/a b.yaml":         services,
		"templates/compose/binary.yaml":      "\xff",
		"templates/compose/large.yaml":       strings.Repeat("#", projectpb.MaxFiles+1),
		"templates/compose/huge.yaml":        strings.Repeat("#", maxFile+1),
		"blueprints/link":                    "-> ../private",
		"blueprints/half/docker-compose.yml": services,
	})
	must.NoError(t, err)
	if len(got) != 2 || got[0].GetLogo() != nil || got[1].GetLogo() != nil {
		t.Errorf("got %v", got)
	}
	for name, want := range map[string]string{
		"templates/compose/good.yml": "same name", "templates/compose/link.yaml": "symbolic link", "templates/compose/old.yaml": "ignore",
		"templates/compose/a b.yaml": "its name", "templates/compose/binary.yaml": "UTF-8", "templates/compose/large.yaml": "256 KiB",
		"templates/compose/huge.yaml": "2 MiB", "blueprints/link": "symbolic link", "blueprints/half": "template.toml",
	} {
		if !strings.Contains(skipped[name], want) {
			t.Errorf("%s is left out because of %q, want %q", name, skipped[name], want)
		}
	}
}

func TestTheNumberAndTheSizeOfAllTemplatesAreBounded(t *testing.T) {
	many := func(count int, text string) map[string]string {
		files := map[string]string{}
		for i := range count {
			files[fmt.Sprintf("templates/compose/%d.yaml", i)] = text
		}
		return files
	}
	for count, want := range map[int]errs.Kind{0: errs.NotFound, catalogpb.MaxTemplates + 1: errs.Exhausted} {
		if _, _, err := read(t, many(count, "")); !errs.Is(err, want) {
			t.Errorf("%d templates give %v", count, err)
		}
	}
	const fitting = catalogpb.MaxBytes / projectpb.MaxFiles
	got, skipped, err := read(t, many(fitting+1, services+strings.Repeat("#", projectpb.MaxFiles-len(services))))
	if err != nil || len(got) != fitting || len(skipped) != 1 {
		t.Errorf("got %d templates without %v, and %v", len(got), skipped, err)
	}
}

// FuzzDescriptions checks that any header or meta.json gives texts that the cluster accepts and the UI may show.
func FuzzDescriptions(f *testing.F) {
	long := strings.Repeat("é", 400)
	f.Add("# slogan: " + long + "\xff\n# documentation: https://a.test/" + long + "\n# tags: " + strings.Repeat("a,b,", 20) + long)
	f.Add(`{"name": "\u202e` + long + `", "links": {"website": "https://a.test@b.test", "docs": "data:text/html,a"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		dokploy := dokployMetadata(fstest.MapFS{"meta.json": {Data: []byte(text)}}, ".")
		for _, m := range []metadata{dokploy, coolifyMetadata("a", coolifyHeader(text))} {
			x := &catalogpb.Template{Id: "a"}
			describe(x, fstest.MapFS{}, ".", m)
			_, err := proto.Marshal(x)
			isLong := len(x.Name) > maxName || len(x.Description) > maxDescription || len(x.Link) > maxLink || len(x.Tags) > maxTags
			isWebLink := strings.HasPrefix(strings.ToLower(x.Link), "http")
			if err != nil || isLong || (x.Link != "" && !isWebLink) || strings.ContainsAny(x.Name+x.Description, "\n\u202e") {
				t.Errorf("got %v, %v", x, err)
			}
		}
	})
}

func TestPicturesOfAnyShapeBecomeThumbnailsOfTheirColor(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		side := rapid.IntRange(1, 150)
		large := image.NewRGBA(image.Rect(0, 0, side.Draw(t, "width"), side.Draw(t, "height")))
		want := color.RGBA{R: rapid.Byte().Draw(t, "red"), G: 1, B: 2, A: 255}
		draw.Draw(large, large.Bounds(), image.NewUniform(want), image.Point{}, draw.Src)
		var file bytes.Buffer
		_ = png.Encode(&file, large) // A failure shows below.
		logo, _ := logoOf(file.Bytes())
		small, err := png.Decode(bytes.NewReader(logo))
		if err != nil {
			t.Fatal(err)
		}
		size := small.Bounds().Size()
		if max(size.X, size.Y) != logoSize || small.At(size.X-1, size.Y-1) != want {
			t.Fatalf("the thumbnail has the size %v, and ends in %v", size, small.At(size.X-1, size.Y-1))
		}
	})
}

func TestOtherFilesAreNoLogos(t *testing.T) {
	var huge bytes.Buffer
	must.NoError(t, png.Encode(&huge, image.NewGray(image.Rect(0, 0, 2561, 2560))))
	for name, content := range map[string]string{"huge": huge.String(), "long": "<svg>" + strings.Repeat(" ", maxLogo), "page": "<html>"} {
		if logo, format := logoOf([]byte(content)); logo != nil {
			t.Errorf("the %s file gives a logo in %v", name, format)
		}
	}
}

func TestAProjectFileIsNoTemplate(t *testing.T) {
	got, skipped, err := read(t, map[string]string{
		"templates/compose/notes.yaml": "project = \"notes\"\nvariable \"title\" { command = [\"id\"] }\n",
		"templates/compose/wiki.yaml":  services,
	})
	must.NoError(t, err)
	if len(got) != 1 || got[0].GetId() != "wiki" || !strings.Contains(skipped["templates/compose/notes.yaml"], "not a Compose file") {
		t.Errorf("got %v without %v, want only the Compose file", got, skipped)
	}
}
