package drain

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	otlppb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/logspb"
	"waypoint/test/must"
)

func attributes(list []*commonpb.KeyValue) (text string) {
	for _, a := range list {
		text += fmt.Sprintf("%s=%v ", a.GetKey(), a.GetValue().GetValue())
	}
	return strings.NewReplacer("&{", "", "}", "").Replace(text)
}

// newCollectorStandIn reads requests with OpenTelemetry's own messages. LogsData has the fields of
// ExportLogsServiceRequest.
func newCollectorStandIn(t *testing.T, answer func(http.ResponseWriter, *http.Request) bool) *standIn {
	return newStandIn(t, "/otlp/v1/logs", "application/x-protobuf", answer, func(body []byte) (lines []string, err error) {
		data := &otlppb.LogsData{}
		err = proto.Unmarshal(body, data)
		for _, resource := range data.GetResourceLogs() {
			for _, r := range resource.GetScopeLogs()[0].GetLogRecords() {
				lines = append(lines, fmt.Sprint(attributes(resource.GetResource().GetAttributes()), attributes(r.GetAttributes()), r.GetTimeUnixNano(), " | ", r.GetBody().GetStringValue()))
			}
		}
		return lines, err
	})
}

func TestOTLPStandInGetsAttributesAndRejectsSomeLines(t *testing.T) {
	t.Parallel()
	var once sync.Once
	collector := newCollectorStandIn(t, func(w http.ResponseWriter, _ *http.Request) bool {
		once.Do(func() { _, _ = w.Write([]byte("\x0a\x07\x08\x01\x12\x03old")) }) // partial_success {1, "old"}
		return false
	})
	n := start(t, OTLP, collector.URL+"/otlp", nil)
	n.writeEachKind()
	const app = "service.namespace=shop service.name=web deployment.environment.name=default service.version=v3 waypoint.node=n1 "
	equal(t, collector.all(),
		app+"service.instance.id=I waypoint.source=stdout 1800000000123456789 | \"ü\uFFFD\n5 <1>",
		app+"service.instance.id=I waypoint.source=stderr waypoint.partial=true 1800000000123456789 | begun",
		app+"service.instance.id=edge/n1/v3 waypoint.source=edge http.request.method=GET server.address=shop.example url.path=/cart client.address=192.0.2.7 http.response.status_code=200 "+
			"1800000000123456789 | GET /cart 200 0s 0 B 192.0.2.7")
	if status := n.Status()[0]; status.GetLostLines() != 1 {
		t.Errorf("the status is %v", status)
	}
}

// Loki refuses a line that is more than an hour older than the newest of its stream. The lines of two servers can be
// that far apart, and so can those of two deployments in one batch.
func TestOTLPRequestsOfEachServerAndDeploymentAreAStreamInLoki(t *testing.T) {
	t.Parallel()
	collector := newCollectorStandIn(t, nil)
	for _, name := range []string{"n1", "n2"} {
		n := start(t, OTLP, collector.URL+"/otlp", func(cfg *Config) { cfg.NodeName = name })
		for version := range uint64(2) {
			requests := instance()
			requests.Id, requests.Node, requests.DeploymentSequence = fmt.Sprint(version, "/", name), name, version+1
			n.add(requests, &logspb.Line{Seq: 1, Request: &logspb.Request{Method: "GET", Path: "/"}})
		}
		n.sent(2)
	}
	// These are the attributes of ours that Loki 3 has in default_resource_attributes_as_index_labels.
	indexed := []string{"service.name", "service.namespace", "service.instance.id", "deployment.environment.name"}
	streams := map[string]bool{}
	for _, line := range collector.all() {
		labels := slices.DeleteFunc(strings.Fields(line), func(attribute string) bool {
			name, _, _ := strings.Cut(attribute, "=")
			return !slices.Contains(indexed, name)
		})
		streams[strings.Join(labels, " ")] = true
	}
	if len(streams) != 4 {
		t.Errorf("the streams are %v", streams)
	}
}

func TestOTLPLinesThatGetStatus500MakeWay(t *testing.T) {
	t.Parallel()
	body, err := proto.Marshal(status.New(codes.Internal, "the exporter has refused the lines for good").Proto())
	must.NoError(t, err)
	var code atomic.Int32
	collector := newCollectorStandIn(t, func(w http.ResponseWriter, _ *http.Request) bool {
		failure := code.Load()
		if failure != 0 {
			w.WriteHeader(int(failure))
			_, _ = w.Write(body)
		}
		return failure != 0
	})
	n := start(t, OTLP, collector.URL+"/otlp", nil)
	code.Store(http.StatusInternalServerError)
	n.write(1, "refused")
	n.await("the rejection", func(s *clusterpb.LogDrainStatus) bool {
		return s.GetLostLines() == 1 && s.GetError() == "the target answers 500 Internal Server Error: the exporter has refused the lines for good"
	})
	code.Store(http.StatusServiceUnavailable)
	n.write(2, "delayed")
	n.await("the outage", func(s *clusterpb.LogDrainStatus) bool { return strings.Contains(s.GetError(), "503") })
	code.Store(0)
	n.sent(1)
	equal(t, collector.texts(), "delayed")
}
