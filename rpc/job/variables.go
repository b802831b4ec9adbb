package job

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// seal replaces the variables of a new job by sealed ones. Only its runner gets the values. The salt
// is the job's ID, so that a job that is submitted again has the same spec.
func (s *Service) seal(id string, spec *jobpb.Spec) error {
	spec.SealedVariables = nil
	if len(spec.GetVariables()) > 0 {
		spec.SealedVariables = make(map[string][]byte, len(spec.GetVariables()))
	}
	for name, value := range spec.GetVariables() {
		envelope, err := s.cfg.Sealer.Seal([]byte(value), state.JobVariableAAD(id, name), id)
		if err != nil {
			return err
		}
		spec.SealedVariables[name] = envelope
	}
	spec.Variables = nil
	return nil
}

// public returns a job with the reason why it waits, and without the values of its variables in any
// form. Jobs of the state are shared, so it changes a copy.
func public(job *jobpb.Job, waiting string) *jobpb.Job {
	spec := job.GetSpec()
	if waiting == "" && job.GetCredential() == nil && len(spec.GetVariables())+len(spec.GetSealedVariables()) == 0 {
		return job
	}
	job = proto.CloneOf(job)
	job.Waiting = waiting
	job.Credential = nil
	spec = job.GetSpec()
	names := make(map[string][]byte, len(spec.GetSealedVariables()))
	for name := range spec.GetSealedVariables() {
		names[name] = nil
	}
	for name := range spec.GetVariables() { // Jobs from before values were sealed have these.
		names[name] = nil
	}
	if len(names) > 0 {
		spec.Variables = nil
		spec.SealedVariables = names
	}
	return job
}
