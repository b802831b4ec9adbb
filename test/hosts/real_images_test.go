//go:build hosts && apps

package hosts

import (
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/crane"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/test/must"
)

// realImage is what all versions of a real program have in common. Nothing in it calls home.
type realImage struct {
	name      string
	needsNode bool
	command   string
	env       string // settings with spaces between them
}

var (
	minifluxImage    = realImage{name: "miniflux", command: "exec miniflux", env: "LISTEN_ADDR=0.0.0.0:8080"}
	pocketbaseImage  = realImage{name: "pocketbase", command: "exec pocketbase serve --http=0.0.0.0:8080 --dir=/data/db --hooksDir=/hooks"}
	meilisearchImage = realImage{name: "meilisearch", command: "cd /data; exec meilisearch", env: "MEILI_HTTP_ADDR=0.0.0.0:8080 MEILI_NO_ANALYTICS=true"}

	n8nImage = realImage{
		name: "n8n", needsNode: true, command: "exec node /app/node_modules/n8n/bin/n8n",
		env: "N8N_PORT=8080 N8N_USER_FOLDER=/data N8N_SECURE_COOKIE=false N8N_RELEASE_TYPE=stable AWS_EC2_METADATA_DISABLED=true " +
			"N8N_DIAGNOSTICS_ENABLED=false N8N_VERSION_NOTIFICATIONS_ENABLED=false N8N_TEMPLATES_ENABLED=false " +
			"N8N_DYNAMIC_BANNERS_ENABLED=false N8N_VERIFIED_PACKAGES_ENABLED=false N8N_LICENSE_AUTO_RENEW_ENABLED=false " +
			"N8N_PUBLIC_API_DISABLED=true",
	}
	ghostImage = realImage{
		name: "ghost", needsNode: true,
		command: "cd /app; for part in $(ls content); do mkdir -p /data/$part; done; " +
			"ln -sfn /app/content/themes/* /data/themes; exec node index.js",
		env: "server__host=0.0.0.0 server__port=8080 paths__contentPath=/data database__client=sqlite3 " +
			`database__connection__filename=/data/data/ghost.db logging__transports=["stdout"] mail__transport=stub ` +
			"privacy__useTinfoil=true updateCheck__url=http://127.0.0.1:9 explore__update_url= security__staffDeviceVerification=false",
	}
)

// realLayers has the layers of test/apps/setup by name. Opening one reads all of it.
var realLayers sync.Map

func realLayer(l *Lab, name string) v1.Layer {
	if known, isKnown := realLayers.Load(name); isKnown {
		return known.(v1.Layer)
	}

	layer, err := tarball.LayerFromFile(cached("../apps/" + name + ".tgz"))
	must.NoError(l.t, err)
	realLayers.Store(name, layer)
	return layer
}

// publish pushes a version under a tag, with further files.
func (i realImage) publish(l *Lab, version, tag string, files map[string][]byte) {
	layers := []v1.Layer{realLayer(l, "base")}
	if i.needsNode {
		layers = append(layers, realLayer(l, "node"))
	}
	own, err := crane.Layer(files)
	must.NoError(l.t, err)
	layers = append(layers, realLayer(l, i.name+"-"+version), own)

	env := strings.Fields("PATH=/usr/local/bin:/usr/bin:/opt/node/bin NODE_ENV=production " + i.env)
	pushLayers(l, i.name+":"+tag, v1.Config{Cmd: []string{"sh", "-c", i.command}, Env: env}, layers...)
}
