package githost

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"waypoint/api/gitpb"
)

type object = map[string]any

// exchange is a request and its answer. The host is locked meanwhile.
type exchange struct {
	*Host
	w   http.ResponseWriter
	r   *http.Request
	arg string // the part of the path that the route's pattern has captured
}

// route is a method of the API. Its pattern matches the path below that of the repository.
type route struct {
	method, pattern string
	handle          func(exchange)
}

func (h *Host) routes() (repository string, routes []route) {
	if h.kind == gitpb.GitLab {
		return `/projects/[^/]+`, []route{
			{"GET", `/merge_requests`, exchange.listPulls},
			{"GET", `/merge_requests/(\d+)`, exchange.getPull},
			{"GET", `/merge_requests/(\d+)/diffs`, exchange.listFiles},
			{"GET", `/merge_requests/(\d+)/notes`, exchange.listComments},
			{"POST", `/merge_requests/(\d+)/notes`, exchange.createComment},
			{"PUT", `/merge_requests/\d+/notes/(\d+)`, exchange.editComment},
			{"GET", `/merge_requests/(\d+)/pipelines`, exchange.listPipelinesOfPull},
			{"GET", `/pipelines`, exchange.listPipelines},
			{"GET", `/pipelines/(\d+)`, exchange.getPipeline},
			{"GET", `/repository/commits/(\w+)`, exchange.getCommit},
			{"GET", `/repository/commits/(\w+)/statuses`, exchange.listStatuses},
			{"POST", `/statuses/(\w+)`, exchange.createStatus},
			{"GET", ``, exchange.getRepository},
		}
	}
	return `/repos(?:/[^/]+){1,2}`, []route{
		{"GET", `/pulls`, exchange.listPulls},
		{"GET", `/pulls/(\d+)`, exchange.getPull},
		{"GET", `/pulls/(\d+)/files`, exchange.listFiles},
		{"GET", `/issues/(\d+)/comments`, exchange.listComments},
		{"POST", `/issues/(\d+)/comments`, exchange.createComment},
		{"PATCH", `/issues/comments/(\d+)`, exchange.editComment},
		{"POST", `/statuses/(\w+)`, exchange.createStatus},
		{"GET", ``, exchange.getRepository},
	}
}

func (h *Host) serve(w http.ResponseWriter, r *http.Request) {
	e := exchange{Host: h, w: w, r: r}
	var intercept func(*http.Request) int
	h.locked(func() { intercept = h.intercept })
	if intercept != nil {
		if status := intercept(r); status != 0 {
			h.locked(func() { e.refuse(status, http.StatusText(status)) })
			return
		}
	}
	h.locked(e.answer)
}

func (e exchange) answer() {
	if e.limitedUntil.IsZero() {
		e.limitedUntil = time.Now().Add(e.limit)
	}
	token := strings.TrimPrefix(e.r.Header.Get("Authorization"), "Bearer ")
	if _, password, ok := e.r.BasicAuth(); ok && e.kind != gitpb.GitLab {
		token = password
	}
	switch {
	case e.down:
		http.Error(e.w, "<html>Bad Gateway</html>", http.StatusBadGateway)
	case time.Now().Before(e.limitedUntil):
		e.refuseAsLimited()
	case token == "": // The repository is private.
		e.refuse(http.StatusNotFound, "Not Found")
	case token != Token && token != ReadOnlyToken:
		e.refuse(http.StatusUnauthorized, "Bad credentials: "+token) // Some versions of Gitea repeat the token.
	case token == ReadOnlyToken && e.r.Method != http.MethodGet:
		e.refuse(http.StatusForbidden, "Resource not accessible by personal access token")
	case e.r.URL.Path == e.apiPath()+"/user":
		e.send(http.StatusOK, object{"id": tokenUser})
	default:
		e.dispatch()
	}
}

func (e exchange) dispatch() {
	repository, routes := e.routes()
	for _, route := range routes {
		pattern := regexp.MustCompile("^" + e.apiPath() + repository + route.pattern + "$")
		match := pattern.FindStringSubmatch(e.r.URL.EscapedPath())
		if match != nil && route.method == e.r.Method {
			e.arg = match[len(match)-1]
			route.handle(e)
			return
		}
	}
	e.refuse(http.StatusNotFound, "Not Found")
}

func (e exchange) refuseAsLimited() {
	if e.kind == gitpb.GitHub {
		e.w.Header().Set("X-RateLimit-Remaining", "0")
		e.w.Header().Set("X-RateLimit-Reset", fmt.Sprint(e.limitedUntil.Unix()+1))
		e.refuse(http.StatusForbidden, "API rate limit exceeded")
		return
	}
	e.w.Header().Set("Retry-After", fmt.Sprint(int(time.Until(e.limitedUntil).Seconds())+1))
	http.Error(e.w, "Retry later", http.StatusTooManyRequests)
}

func (e exchange) refuse(status int, message string) { e.send(status, object{"message": message}) }

func (e exchange) send(status int, content any) {
	e.w.Header().Set("Content-Type", "application/json")
	body, _ := json.Marshal(content) // It has only plain values.
	if e.kind == gitpb.GitHub && e.r.Method == http.MethodGet && status == http.StatusOK {
		tag := fmt.Sprintf(`W/"%x"`, sha256.Sum256(body))
		e.w.Header().Set("ETag", tag)
		if e.r.Header.Get("If-None-Match") == tag {
			e.w.Header().Del("Link")
			e.w.WriteHeader(http.StatusNotModified)
			return
		}
	}
	e.counted++
	e.w.WriteHeader(status)
	_, _ = e.w.Write(body)
}

// sendPage sends the page of a list that the request asks for.
func (e exchange) sendPage(all []object) {
	query := e.r.URL.Query()
	size, _ := strconv.Atoi(query.Get("per_page"))
	if e.isGitea() {
		size, _ = strconv.Atoi(query.Get("limit"))
		e.w.Header().Set("X-Total-Count", fmt.Sprint(len(all)))
	}
	if e.kind == gitpb.GitLab {
		e.w.Header().Set("X-Total", fmt.Sprint(len(all)))
	}
	size = min(cmp.Or(size, 20), e.pageSize)
	page, _ := strconv.Atoi(cmp.Or(query.Get("page"), "1"))
	if page*size < len(all) {
		query.Set("page", fmt.Sprint(page+1))
		next := "http://" + e.r.Host + e.r.URL.EscapedPath() + "?" + query.Encode()
		e.w.Header().Set("Link", "<"+next+`>; rel="next"`)
	}
	items := all[min((page-1)*size, len(all)):min(page*size, len(all))]
	e.send(http.StatusOK, append([]object{}, items...))
}
