package project

import (
	"context"
	"path"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/gitpb"
	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/git/remote"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

const (
	minPoll   = 5 * time.Second
	maxSource = 64 << 10 // bytes of all settings
)

// sealSource returns the repository of a request as it goes into the command, nil if there is none.
func (s *Service) sealSource(ctx context.Context, req *projectpb.ApplyProjectRequest) (*gitpb.Source, error) {
	if req.GetSource() == nil && !req.GetDeleteSource() {
		return nil, nil
	}
	if call.From(ctx).Caller != policypb.Caller_CALLER_USER {
		return nil, errs.New(errs.PermissionDenied, "only a user may change the repository of a project")
	}
	if req.GetSource() == nil {
		return nil, nil
	}
	source, err := checkSource(req.GetSource())
	if err != nil {
		return nil, err
	}
	source.Host, err = s.sealHost(ctx, req)
	if err != nil {
		return nil, err
	}
	secret := req.GetSource().GetCredentials()
	salt := call.From(ctx).RequestID
	if text := secret.GetWebhook(); text != "" {
		source.SealedWebhook, err = s.cfg.Sealer.Seal([]byte(text), state.WebhookAAD(req.GetName()), salt)
		if err != nil {
			return nil, err
		}
	}
	if secret.GetPassword()+secret.GetSshKey() == "" {
		return source, nil
	}
	credentials := &gitpb.Credentials{Password: secret.GetPassword(), SshKey: secret.GetSshKey()}
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(credentials)
	if err == nil {
		source.Sealed, err = s.cfg.Sealer.Seal(plain, state.SourceAAD(req.GetName()), salt)
	}
	return source, err
}

// checkSource checks the settings of a repository, and returns in clean form those that users can set, without
// the secrets.
func checkSource(s *gitpb.Source) (*gitpb.Source, error) {
	url, err := remote.ParseURL(s.GetUrl())
	if err != nil {
		return nil, err
	}
	secret := s.GetCredentials()
	switch {
	case proto.Size(s) > maxSource:
		return nil, errs.New(errs.Exhausted,
			"the settings of the repository have %d bytes and may have at most %d", proto.Size(s), maxSource)
	case secret.GetPassword() != "" && (!url.Secret() || url.Scheme == "ssh"):
		return nil, errs.New(errs.Invalid,
			"a password for %s would be of no use or readable by others: use it with https://", url)
	case secret.GetSshKey() != "" && url.Scheme != "ssh":
		return nil, errs.New(errs.Invalid, "an SSH key is of no use for %s: use a URL like git@HOST:PATH", url)
	case strings.ContainsAny(s.GetUsername()+secret.GetPassword(), "\n\x00"):
		return nil, errs.New(errs.Invalid, "the username or password of the repository has a line break")
	case s.GetPoll() != nil && s.GetPoll().AsDuration() < minPoll:
		return nil, errs.New(errs.Invalid,
			"the repository cannot be polled every %s: use at least %s", s.GetPoll().AsDuration(), minPoll)
	}
	if len(s.GetHostKeys()) > 0 {
		if err := remote.CheckHostKeys(s.GetHostKeys()); err != nil {
			return nil, err
		}
	}
	if err := remote.CheckPath(s.GetPath()); err != nil {
		return nil, err
	}
	clean := &gitpb.Source{
		Url:        url.String(),
		Path:       path.Clean("/" + s.GetPath())[1:],
		Submodules: s.GetSubmodules(),
		OnlyPath:   s.GetOnlyPath(),
		HostKeys:   s.GetHostKeys(),
		Poll:       s.GetPoll(),
		Username:   s.GetUsername(),
		AutoInit:   s.GetAutoInit(),
	}
	for _, watched := range s.GetWatch() {
		if err := remote.CheckPath(watched); err != nil {
			return nil, err
		}
		if strings.ContainsAny(watched, "*?[") {
			return nil, errs.New(errs.Invalid, "%.100q is a pattern: name a directory or a file to watch", watched)
		}
		clean.Watch = append(clean.Watch, path.Clean("/" + watched)[1:])
	}
	seen := map[string]bool{}
	for _, b := range s.GetBranches() {
		if err := names.Check("workspace", b.GetWorkspace()); err != nil {
			return nil, err
		}
		if err := remote.CheckRef(b.GetRef()); err != nil {
			return nil, err
		}
		if seen[b.GetWorkspace()] {
			return nil, errs.New(errs.Invalid, "workspace %s follows two branches: name one", b.GetWorkspace())
		}
		seen[b.GetWorkspace()] = true
		clean.Branches = append(clean.Branches, &gitpb.Branch{Workspace: b.GetWorkspace(), Ref: b.GetRef()})
	}
	return clean, nil
}
