package drain

import (
	"cmp"
	"fmt"
	"net/http"

	"google.golang.org/protobuf/encoding/protowire"

	"waypoint/api/loghistorypb"
)

// otlpFormat is ExportLogsServiceRequest of the OpenTelemetry protocol. Its few fields are written here, which
// keeps that project's modules out of the program.
type otlpFormat struct{ node string }

// The numbers of protobuf fields. Each name begins with the message that has the field.
const (
	requestResourceLogs    = 1
	resourceLogsResource   = 1
	resourceLogsScopeLogs  = 2
	resourceAttributes     = 1
	scopeLogsRecords       = 2
	recordTime             = 1
	recordBody             = 5
	recordAttributes       = 6
	keyValueKey            = 1
	keyValueValue          = 2
	valueString            = 1
	valueBool              = 2
	valueInt               = 3
	responsePartialSuccess = 1
	partialRejected        = 1
	partialMessage         = 2
	statusMessage          = 2
)

func (f otlpFormat) encode(lines []record) (body []byte, contentType string) {
	var encoded []byte
	for _, group := range grouped(lines, func(r record) string { return r.sequence.GetId() }) {
		var resource, records []byte
		for _, l := range f.resourceLabels(group[0].sequence) {
			resource = appendAttribute(resource, resourceAttributes, otlpName(l.name), stringValue(l.value))
		}
		for _, r := range group {
			encoded = appendRecord(encoded[:0], r)
			records = appendBytes(records, scopeLogsRecords, encoded)
		}
		resourceLogs := appendBytes(nil, resourceLogsResource, resource)
		resourceLogs = appendBytes(resourceLogs, resourceLogsScopeLogs, records)
		body = appendBytes(body, requestResourceLogs, resourceLogs)
	}
	return body, "application/x-protobuf"
}

// resourceLabels gives requests an instance of their own for each node and deployment. Loki tells streams apart by
// service.instance.id, but not by waypoint.node or service.version, and it refuses a line that is an hour older than
// the newest of its stream, as lines from a buffer can be.
func (f otlpFormat) resourceLabels(s *loghistorypb.Sequence) []label {
	list := labels(s, f.node)
	if isRequests(s) {
		list = append(list, label{"instance", fmt.Sprintf("edge/%s/v%d", f.node, s.GetDeploymentSequence())})
	}
	return list
}

// otlpName returns the name of a label in OpenTelemetry's semantic conventions.
func otlpName(label string) string {
	switch label {
	case "project":
		return "service.namespace"
	case "app":
		return "service.name"
	case "workspace":
		return "deployment.environment.name"
	case "deployment":
		return "service.version"
	case "instance":
		return "service.instance.id"
	}
	return "waypoint." + label
}

func appendRecord(b []byte, r record) []byte {
	b = protowire.AppendFixed64(protowire.AppendTag(b, recordTime, protowire.Fixed64Type), uint64(r.line.GetTime()))
	b = appendBytes(b, recordBody, stringValue(r.text))
	add := func(name string, value []byte) { b = appendAttribute(b, recordAttributes, name, value) }
	add("waypoint.source", stringValue(r.source()))
	if r.line.GetPartial() {
		add("waypoint.partial", numberValue(valueBool, 1))
	}
	if request := r.line.GetRequest(); request != nil {
		add("http.request.method", stringValue(request.GetMethod()))
		add("server.address", stringValue(request.GetHost()))
		add("url.path", stringValue(request.GetPath()))
		add("client.address", stringValue(request.GetClient()))
		add("http.response.status_code", numberValue(valueInt, uint64(request.GetStatus())))
	}
	return b
}

func appendBytes(b []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
}

func appendAttribute(b []byte, field protowire.Number, name string, value []byte) []byte {
	return appendBytes(b, field, appendBytes(appendBytes(nil, keyValueKey, []byte(name)), keyValueValue, value))
}

func stringValue(s string) []byte { return appendBytes(nil, valueString, []byte(s)) }

func numberValue(field protowire.Number, n uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), n)
}

func (otlpFormat) rejected(answer []byte) (int, string) {
	partial, _ := protowire.ConsumeBytes(fieldValue(answer, responsePartialSuccess, protowire.BytesType))
	lines, _ := protowire.ConsumeVarint(fieldValue(partial, partialRejected, protowire.VarintType))
	reason, _ := protowire.ConsumeString(fieldValue(partial, partialMessage, protowire.BytesType))
	return int(lines), reason
}

// failure takes status 500 as final. The protocol forbids retrying it, and a collector answers with it when its
// pipeline has refused the lines for good. The answer should be a google.rpc.Status, but a proxy answers in text.
func (otlpFormat) failure(status int, answer []byte) (reason string, final bool) {
	reason, _ = protowire.ConsumeString(fieldValue(answer, statusMessage, protowire.BytesType))
	return cmp.Or(reason, string(answer)), status == http.StatusInternalServerError || blamesContent(status)
}

// fieldValue returns the encoded value of a field of a message, or nil.
func fieldValue(message []byte, field protowire.Number, kind protowire.Type) []byte {
	for {
		number, typ, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if _, _, tag := protowire.ConsumeTag(message); number == field && typ == kind {
			return message[tag:size]
		}
		message = message[size:]
	}
}
