package preview

import (
	"cmp"
	"net/url"

	"google.golang.org/protobuf/proto"

	"waypoint/api/previewpb"
	"waypoint/errs"
	"waypoint/rpc/names"
)

// maxSettings bounds the bytes of a project's settings, of which each of its previews has a copy.
const maxSettings = 8 << 10

func checkSettings(s *previewpb.Settings) error {
	switch {
	case s == nil:
		return nil
	case proto.Size(s) > maxSettings:
		return errs.New(errs.Invalid,
			`the preview block has more than %d bytes: move "prepare" into a script`, maxSettings)
	case s.GetLimit() < 1 || s.GetLimit() > previewpb.MaxLimit:
		return errs.New(errs.Invalid, "the limit of previews must be from 1 to %d", previewpb.MaxLimit)
	case s.GetIdle() != nil && s.GetIdle().AsDuration() <= 0:
		return errs.New(errs.Invalid, "the idle time of previews must be above 0, or unset")
	case s.GetMemoryBytes() < 0:
		return errs.New(errs.Invalid, "the memory of previews must be above 0, or unset")
	case len(s.GetPrepare()) > 0 && s.GetPrepareApp() == "":
		return errs.New(errs.Invalid, `"prepare" needs the app in which it runs`)
	}
	return cmp.Or(names.Optional("workspace", s.GetFrom()), names.Optional("app", s.GetPrepareApp()))
}

func checkPullRequest(pull *previewpb.PullRequest) error {
	if pull.GetUrl() == "" {
		return nil
	}
	link, err := url.Parse(pull.GetUrl())
	if err != nil || link.Host == "" || (link.Scheme != "https" && link.Scheme != "http") {
		return errs.New(errs.Invalid, "the link %q to the pull request must begin with https:// or http://",
			names.Short(pull.GetUrl()))
	}
	return nil
}
