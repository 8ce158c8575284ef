package bundling

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/internal/net/compress"
	"rcd/internal/net/progress"
)

// Each method of the member interface maps to a POST under pathPrefix, with its parameters in the
// query string. Controllers of different versions share this protocol, so routes, parameters and
// error codes must never change.
const (
	pathPrefix = "/internal/bundles/"
	// headerError carries a key of errorCodes in an error response. The body holds the message.
	headerError = "Rc-Bundle-Error"

	sumSize = len(bundle.Sum{})
	keySize = len(store.Owner{}) + sumSize
	// maxCounted limits the keys in one request, so that it is no larger than an object.
	maxCounted = bundle.MaxObject / keySize
)

var errorCodes = map[string]error{
	"invalid": bundle.ErrInvalid, "unknown": store.ErrUnknown, "not_listed": store.ErrNotListed,
	"missing": store.ErrMissing, "no_room": store.ErrNoRoom, "share": store.ErrShare,
}

// Handler serves bundle requests from other controllers and passes all other requests to next. It
// performs no authentication, so serve it only on the controllers' authenticated channel.
func (k *Keeper) Handler(next http.Handler) http.Handler {
	l := local{k}
	routes := map[string]func(context.Context, request) ([]byte, error){
		pathPrefix + "begin": func(ctx context.Context, r request) (out []byte, err error) {
			missing, err := l.begin(ctx, r.key, r.body, r.terms)
			for _, sum := range missing {
				out = append(out, sum[:]...)
			}
			return out, err
		},
		pathPrefix + "put":   func(ctx context.Context, r request) ([]byte, error) { return nil, l.put(ctx, r.key, r.sum, r.body) },
		pathPrefix + "copy":  func(ctx context.Context, r request) ([]byte, error) { return nil, l.copy(ctx, r.key, r.sum, r.from) },
		pathPrefix + "offer": func(ctx context.Context, r request) ([]byte, error) { return nil, l.cache(ctx, r.key, r.from) },
		pathPrefix + "get":   func(ctx context.Context, r request) ([]byte, error) { return l.get(ctx, r.key, r.sum) },
		pathPrefix + "keep": func(ctx context.Context, r request) ([]byte, error) {
			p, err := l.keep(ctx, r.key, r.terms)
			if err != nil {
				return nil, err
			}
			return json.Marshal(p)
		},
		pathPrefix + "plan": func(ctx context.Context, r request) ([]byte, error) {
			victims, err := l.plan(ctx, r.key, r.body, r.terms)
			return encodeKeys(victims), err
		},
		pathPrefix + "purge": func(ctx context.Context, r request) ([]byte, error) {
			return nil, l.purge(ctx, r.key.Owner, decodeKeys(r.body))
		},
		pathPrefix + "count": func(ctx context.Context, r request) (out []byte, err error) {
			held, err := l.count(ctx, decodeKeys(r.body))
			for _, h := range held {
				out = append(out, byte(h))
			}
			return out, err
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		compress.Accept(w.Header())
		serve := routes[r.URL.Path]
		if serve == nil {
			next.ServeHTTP(w, r)
			return
		}
		ctx, stop := progress.Signal(w, r)
		in, err := parseRequest(r.URL.Query())
		if err == nil {
			in.body, err = readBody(r.Header, progress.Reader(r.Body, func(int) { progress.Report(ctx) }), r.ContentLength)
		}
		var out []byte
		if err == nil {
			out, err = serve(ctx, in)
		}
		stop()
		if err == nil {
			out = k.sent.PackResponse(w, r, out)
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("Content-Length", strconv.Itoa(len(out)))
			_, _ = w.Write(out) // if this fails, the other controller retries
			return
		}
		for code, kind := range errorCodes {
			if errors.Is(err, kind) {
				w.Header().Set(headerError, code)
			}
		}
		http.Error(w, err.Error(), http.StatusConflict)
	})
}

// request contains the parameters of any method of member.
type request struct {
	key store.Key
	sum bundle.Sum
	terms
	body []byte
}

func (r request) query() url.Values {
	return url.Values{
		"owner": {r.key.Owner.String()}, "id": {r.key.ID.String()}, "sum": {r.sum.String()},
		"after": {strconv.FormatUint(r.after, 10)}, "share": {strconv.FormatInt(r.share, 10)}, "from": {r.from},
		"no_lease": {strconv.FormatBool(r.noLease)}, "spare": {strconv.FormatBool(r.optional)}, "unhurried": {strconv.FormatBool(r.unhurried)},
	}
}

func parseRequest(q url.Values) (r request, err error) {
	var errs [5]error
	r.key.Owner, errs[0] = store.ParseOwner(q.Get("owner"))
	r.key.ID, errs[1] = bundle.ParseSum(q.Get("id"))
	r.sum, errs[2] = bundle.ParseSum(q.Get("sum"))
	r.after, errs[3] = strconv.ParseUint(q.Get("after"), 10, 64)
	r.share, errs[4] = strconv.ParseInt(q.Get("share"), 10, 64)
	r.from, r.noLease = q.Get("from"), q.Get("no_lease") == "true"
	r.optional, r.unhurried = q.Get("spare") == "true", q.Get("unhurried") == "true"
	return r, errors.Join(errs[:]...)
}

// readBody reads and decompresses an HTTP body. length is its size, or negative if unknown.
func readBody(h http.Header, body io.Reader, length int64) ([]byte, error) {
	buffer := bytes.NewBuffer(make([]byte, 0, min(max(length, 0), bundle.MaxObject)+bytes.MinRead))
	if _, err := buffer.ReadFrom(io.LimitReader(body, bundle.MaxObject+1)); err != nil {
		return nil, err
	}
	if buffer.Len() > bundle.MaxObject {
		return nil, errors.New("the body is larger than an object")
	}
	return compress.UnpackBody(h, buffer.Bytes(), bundle.MaxObject)
}

// remote implements member by sending HTTP requests to another controller.
type remote struct {
	transport http.RoundTripper
	fetched   *compress.Link
}

// refusal is an error response from another controller, as opposed to a transport failure.
type refusal struct {
	kind    error // may be nil
	message string
}

func (e *refusal) Error() string { return e.message }
func (e *refusal) Unwrap() error { return e.kind }

func (m remote) call(ctx context.Context, method string, in request) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://controller"+pathPrefix+method+"?"+in.query().Encode(), bytes.NewReader(in.body))
	if err != nil {
		return nil, err
	}
	r.Header["Idempotency-Key"] = nil // lets net/http retry if an idle connection was closed
	m.fetched.AcceptIfSlow(r.Header)
	resp, err := progress.Ask(r, m.transport.RoundTrip)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	out, err := readBody(resp.Header, resp.Body, resp.ContentLength)
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, &refusal{errorCodes[resp.Header.Get(headerError)], string(bytes.TrimSpace(out))}
	}
	return out, err
}

func (m remote) begin(ctx context.Context, key store.Key, manifest []byte, o terms) (missing []bundle.Sum, err error) {
	out, err := m.call(ctx, "begin", request{key: key, terms: o, body: manifest})
	for ; len(out) >= sumSize; out = out[sumSize:] {
		missing = append(missing, bundle.Sum(out))
	}
	return missing, err
}

func (m remote) put(ctx context.Context, key store.Key, sum bundle.Sum, object []byte) error {
	_, err := m.call(compress.WithObject(ctx, object), "put", request{key: key, sum: sum, body: object})
	return err
}

func (m remote) copy(ctx context.Context, key store.Key, sum bundle.Sum, from string) error {
	_, err := m.call(ctx, "copy", request{key: key, sum: sum, terms: terms{from: from}})
	return err
}

func (m remote) get(ctx context.Context, key store.Key, sum bundle.Sum) ([]byte, error) {
	object, err := m.call(ctx, "get", request{key: key, sum: sum})
	m.fetched.Count(len(object))
	if err == nil && bundle.SumOf(object) != sum {
		return nil, fmt.Errorf("object %s was damaged on its way", sum)
	}
	return object, err
}

func (m remote) keep(ctx context.Context, key store.Key, o terms) (p keepState, err error) {
	out, err := m.call(ctx, "keep", request{key: key, terms: o})
	if err == nil {
		err = json.Unmarshal(out, &p)
	}
	return p, err
}

func (m remote) count(ctx context.Context, keys []store.Key) (held []holding, err error) {
	for part := range slices.Chunk(keys, maxCounted) {
		out, err := m.call(ctx, "count", request{body: encodeKeys(part)})
		if err != nil {
			return nil, err
		}
		if len(out) != len(part) {
			return nil, fmt.Errorf("got %d counts for %d bundles", len(out), len(part))
		}
		for _, b := range out {
			held = append(held, holding(b))
		}
	}
	return held, nil
}

func (m remote) plan(ctx context.Context, key store.Key, manifest []byte, o terms) ([]store.Key, error) {
	out, err := m.call(ctx, "plan", request{key: key, terms: o, body: manifest})
	return decodeKeys(out), err
}

func encodeKeys(keys []store.Key) (body []byte) {
	for _, key := range keys {
		body = append(append(body, key.Owner[:]...), key.ID[:]...)
	}
	return body
}

func decodeKeys(body []byte) (keys []store.Key) {
	for ; len(body) >= keySize; body = body[keySize:] {
		keys = append(keys, store.Key{Owner: store.Owner(body), ID: bundle.Sum(body[keySize-sumSize:])})
	}
	return keys
}

// response is the result of a request to one controller.
type response[T any] struct {
	node  string
	value T
	err   error
}

// askAll calls ask concurrently for each node and collects the responses in the order received. It
// returns when all nodes have responded, when the callback enough (which may be nil) returns true,
// or when no request has made progress for the timeout given by within. Nodes that have not
// responded are listed last, with errSilent. Their requests continue in the background, so slow
// controllers still do the work.
func askAll[T any](ctx context.Context, k *Keeper, nodes []string, within time.Duration,
	ask func(context.Context, member) (T, error), enough func([]response[T]) bool,
) (all []response[T]) {
	arrived := make(chan response[T], len(nodes))
	ctx, cancel := progress.WithTimeout(ctx, within) // local disk I/O may hang
	defer cancel()
	moved := func() { progress.Report(ctx) }
	for _, node := range nodes {
		k.c.Spawn(func(ctx context.Context) {
			ctx, cancel := progress.WithTimeout(progress.Observe(ctx, moved), within)
			defer cancel()
			value, err := ask(ctx, k.member(node))
			arrived <- response[T]{node, value, err}
		})
	}
	for len(all) < len(nodes) && ctx.Err() == nil && (enough == nil || !enough(all)) {
		select {
		case r := <-arrived:
			all = append(all, r)
		case <-ctx.Done():
		}
	}
	for _, node := range nodes {
		if !slices.ContainsFunc(all, func(r response[T]) bool { return r.node == node }) {
			all = append(all, response[T]{node: node, err: errSilent})
		}
	}
	return all
}

var errSilent = errors.New("no response")
