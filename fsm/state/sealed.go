package state

import (
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/databasepb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
)

// sealedIDSize covers the header of a sealed value: format, key and nonce.
const sealedIDSize = 33

// SealedID returns the part of a sealed value that distinguishes it from all others.
func SealedID(sealed []byte) []byte { return sealed[:min(len(sealed), sealedIDSize)] }

// Sealed yields all sealed values in the state, each after the associated data that it is sealed with.
func (q metaQueries) Sealed() iter.Seq2[[]byte, []byte] {
	return func(yield func(aad, sealed []byte) bool) {
		for _, t := range []rows{q.tables.secrets, q.tables.authority, q.tables.projects, q.tables.config, q.tables.jobs, q.tables.outputs, q.tables.certificates, q.tables.urlSettings, q.tables.databases, q.tables.sites, q.tables.targets} {
			for row := range t.every(q.reader) {
				more := true
				eachSealed(row, func(aad, sealed []byte) []byte {
					more = more && yield(aad, sealed)
					return nil
				})
				if !more {
					return
				}
			}
		}
	}
}

// Reseal replaces sealed values, by their SealedID.
func (w *WriteTx) Reseal(values map[string][]byte) {
	reseal(w, w.tables.secrets, values)
	reseal(w, w.tables.authority, values)
	reseal(w, w.tables.projects, values)
	reseal(w, w.tables.config, values)
	reseal(w, w.tables.jobs, values)
	reseal(w, w.tables.outputs, values)
	reseal(w, w.tables.certificates, values)
	reseal(w, w.tables.urlSettings, values)
	reseal(w, w.tables.databases, values)
	reseal(w, w.tables.sites, values)
	reseal(w, w.tables.targets, values)
}

func reseal[M Row](w *WriteTx, t *table[M], values map[string][]byte) {
	var changed []M
	for row := range t.ascend(w.reader, primary, nil) {
		found := false
		eachSealed(row, func(_, sealed []byte) []byte {
			found = found || values[string(SealedID(sealed))] != nil
			return nil
		})
		if found {
			changed = append(changed, proto.CloneOf(row))
		}
	}
	for _, row := range changed {
		eachSealed(row, func(_, sealed []byte) []byte { return values[string(SealedID(sealed))] })
		Put(w, row)
	}
}

// eachSealed calls fn with each sealed value in a row and its associated data. What fn returns
// replaces the value, unless it is nil.
func eachSealed(row proto.Message, fn func(aad, sealed []byte) []byte) {
	each := func(sealed *[]byte, aad []byte) {
		if len(*sealed) == 0 {
			return
		}
		if next := fn(aad, *sealed); next != nil {
			*sealed = next
		}
	}
	switch row := row.(type) {
	case *commandpb.Secret:
		each(&row.Sealed, SecretAAD(row.GetName()))
	case *commandpb.Authority:
		for _, ca := range append([]*commandpb.CA{row.GetCurrent(), row.GetNext()}, row.GetOlder()...) {
			if ca != nil {
				each(&ca.SealedKey, CAKeyAAD())
			}
		}
	case *configpb.Variable:
		each(&row.Sealed, ConfigAAD(row.GetScope(), row.GetName()))
	case *hostnamepb.Certificate:
		each(&row.SealedKey, CertificateAAD(row.GetName()))
	case *hostnamepb.Settings:
		each(&row.SealedEabKey, EABKeyAAD())
	case *hostnamepb.Site:
		each(&row.SealedHtpasswd, SiteAAD(row.GetApp()))
	case *notifypb.Target:
		each(&row.SealedUrl, TargetAAD(row.GetId()))
	case *databasepb.Database:
		each(&row.Sealed, DatabaseAAD(row.GetId()))
	case *projectpb.Project:
		for _, v := range row.GetVariables() {
			each(&v.Sealed, ProjectVariableAAD(row.GetName(), v.GetName()))
		}
		eachSealedOfBackups(row, each)
		if source := row.GetSource(); source != nil {
			each(&source.Sealed, SourceAAD(row.GetName()))
			each(&source.SealedWebhook, WebhookAAD(row.GetName()))
		}
	case *jobpb.Output:
		each(&row.SealedTokens, JobOutputAAD(row.GetJobId()))
	case *jobpb.Job:
		variables := row.GetSpec().GetSealedVariables()
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			if len(variables[name]) == 0 {
				continue
			}
			if next := fn(JobVariableAAD(row.GetId(), name), variables[name]); next != nil {
				variables[name] = next
			}
		}
		if credential := row.GetCredential(); credential != nil {
			each(&credential.SealedSecret, JobCredentialAAD(row.GetId()))
		}
	}
}
