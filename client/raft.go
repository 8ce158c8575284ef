package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

const (
	// lookupTimeout limits the search for a node by its ID.
	lookupTimeout = 2 * time.Second
	// peersTimeout is enough for a node that waits for silent members.
	peersTimeout = 4 * time.Second
	// electionWait is how long a diagnostic read retries no_leader. A controller's status waits as long.
	electionWait = 3 * time.Second
)

// Status returns the condition of the cluster as the node sees it. For nodeID see RaftStatus; "" prefers a
// node that has a leader.
func (c *Client) Status(ctx context.Context, nodeID string) (*wire.Status, error) {
	return askLed(ctx, c, nodeID, "/v1/status", func(s *wire.Status) bool {
		return s.AgeMS == 0 && (s.Controllers.LostToLinks == 0 || s.Node == s.Leader) // the leader reaches a majority
	})
}

// RaftStatus returns the cluster as one node sees it. For all methods that read, nodeID selects the
// node: "" for any, a node ID, or a URL or host:port. None of them needs a leader. A node
// outside a cluster rejects requests for members or log entries (not_in_cluster). Without nodeID,
// the other nodes are tried then.
func (c *Client) RaftStatus(ctx context.Context, nodeID string) (*wire.RaftStatus, error) {
	return ask[wire.RaftStatus](ctx, c, nodeID, &call{path: "/v1/raft/status", diagnostic: true, preferLed: true})
}

// RaftPeers returns the members as the node sees them. nodeID is as for Status.
func (c *Client) RaftPeers(ctx context.Context, nodeID string) ([]wire.RaftPeer, error) {
	peers, err := askLed(ctx, c, nodeID, "/v1/raft/peers", hasLeader)
	if err != nil {
		return nil, err
	}
	return peers.Peers, nil
}

func hasLeader(seen *wire.RaftPeers) bool {
	return wire.QuorumOf(seen.Peers, "").Kept() && wire.LinksKnown(seen.Peers) && slices.ContainsFunc(seen.Peers, func(p wire.RaftPeer) bool { return p.Leader })
}

// askLed is ask, but tries the other nodes if the first has no leader, because it may be cut off from them.
// With Options.Stale, it accepts the first response.
func askLed[T any](ctx context.Context, c *Client, nodeID, path string, led func(*T) bool) (*T, error) {
	first, err := ask[T](ctx, c, nodeID, &call{path: path, diagnostic: true})
	if err != nil || nodeID != "" || len(c.nodes) == 1 || c.stale != nil || led(first) {
		return first, err
	}
	for _, other := range askAll(ctx, c, path, peersTimeout, led) {
		if other != nil && led(other) {
			return other, nil
		}
	}
	return first, nil
}

// LogOptions selects entries of the log. Empty fields select all.
type LogOptions struct {
	// Since is the first index, or a time in RFC 3339, or a duration before now, such as 7d. "" or "0":
	// the newest entries.
	Since string
	Index uint64 // wire.RaftLog.Next of the previous page, or 0
	N     int    // maximum number of entries without a filter; 0: the default of the node

	Job, Device, Host string // only commands about this job, device or host
	Kind              string // only commands of this kind, such as job.kill or job

	NoRoutine bool // omit routine commands, see wire.RaftEntry
	// Newest searches backwards for the last N commands that the filters select. The next page is then older.
	Newest bool
	// NoTransfers omits the steps of copies and connections, job.prune and uptime records. They do not count
	// for N.
	NoTransfers bool
	// NoLabels omits routine label updates. They do not count for N.
	NoLabels bool
}

// RaftLog returns entries of the node's log, oldest first. With a filter, it returns a page of them.
// An empty nodeID prefers a node that has a leader. A node without one causes NoticeNoLeader.
func (c *Client) RaftLog(ctx context.Context, nodeID string, o LogOptions) (*wire.RaftLog, error) {
	q := url.Values{"index": {strconv.FormatUint(o.Index, 10)}}
	for name, value := range map[string]string{"since": o.Since, "job": o.Job, "device": o.Device, "host": o.Host, "kind": o.Kind} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if o.N > 0 {
		q.Set("n", strconv.Itoa(o.N))
	}
	if o.NoRoutine {
		q.Set("routine", "false")
	}
	if o.NoTransfers {
		q.Set("transfers", "false")
	}
	if o.NoLabels {
		q.Set("labels", "false")
	}
	if o.Newest {
		q.Set("newest", "true")
	}
	return ask[wire.RaftLog](ctx, c, nodeID, &call{path: "/v1/raft/log?" + q.Encode(), preferLed: true, warnUnled: true})
}

// Why returns how a job or a device came into its state: the last n steps that the node knows. n = 0
// means the default of the node.
func (c *Client) Why(ctx context.Context, nodeID, id string, n int) (*wire.Why, error) {
	q := url.Values{}
	if n > 0 {
		q.Set("n", strconv.Itoa(n))
	}
	return ask[wire.Why](ctx, c, nodeID, &call{path: "/v1/why/" + url.PathEscape(id) + "?" + q.Encode()})
}

// majority returns the members, as the node sees them that reaches the most voters: another one may be
// cut off. Without a majority it fails with quorum_lost, because a change would wait in vain. The result
// is nil if no node responds. without is the member to be removed, or "".
func (c *Client) majority(ctx context.Context, without string) ([]wire.RaftPeer, error) {
	var members []wire.RaftPeer
	var now wire.Quorum
	for _, seen := range askAll(ctx, c, "/v1/raft/peers", peersTimeout, hasLeader) {
		if seen == nil {
			continue
		}
		if q := wire.QuorumOf(seen.Peers, ""); members == nil || q.Spare() > now.Spare() || hasLeader(seen) {
			members, now = seen.Peers, q
		}
	}
	if members == nil || now.Kept() {
		return members, nil
	}
	after := ""
	if without != "" {
		q := wire.QuorumOf(members, without)
		after = fmt.Sprintf(" (without %s: %d of %d, and %d are needed)", without, q.Reachable, q.Voters, q.Needed)
	}
	return nil, &APIError{Status: http.StatusConflict, Code: wire.CodeQuorumLost, Message: fmt.Sprintf(
		"the cluster has no quorum: %d of %d voters are reachable, and %d are needed%s; first start the missing controllers",
		now.Reachable, now.Voters, now.Needed, after)}
}

// PreviewRemoval returns what RemoveMember would mean for the cluster, and changes nothing; for admins.
// It fails with quorum_lost as RemoveMember does.
func (c *Client) PreviewRemoval(ctx context.Context, id string) (*wire.RemovalPreview, error) {
	path := "/v1/members/" + url.PathEscape(id) + "/removal"
	once := &call{method: http.MethodGet, path: path, retryTimeout: c.retryTimeout, enough: anyRefused}
	preview, _, err := fetch[wire.RemovalPreview](ctx, c, once)
	if outage, ok := errors.AsType[*OutageError](err); !ok || !anyRefused(outage.Failures) {
		return preview, err
	}
	if _, err := c.majority(ctx, id); err != nil {
		return nil, err
	}
	return get[wire.RemovalPreview](ctx, c, path)
}

// anyRefused reports whether a controller has responded with an error.
func anyRefused(failures []Failure) bool {
	return slices.ContainsFunc(failures, func(f Failure) bool {
		_, refused := errors.AsType[*APIError](f.Err)
		return refused
	})
}

// RemoveMember removes a controller from the cluster; for admins. It fails with quorum_lost if the
// others would have no majority.
func (c *Client) RemoveMember(ctx context.Context, id string) (*wire.MemberRemoved, error) {
	peers, err := c.majority(ctx, id)
	if err != nil {
		return nil, err
	}
	removed, err := change[wire.MemberRemoved](ctx, c, http.MethodDelete, "/v1/members/"+url.PathEscape(id), nil)
	if errors.Is(err, ErrNotFound) && slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.ID == id }) {
		// An earlier attempt has removed it, but its response was lost with the leader.
		return &wire.MemberRemoved{Removed: id, Quorum: wire.QuorumOf(peers, id)}, nil
	}
	return removed, err
}

// TransferLeadership makes a controller the leader and returns the leader; for admins. id "" means the
// voter that has applied the most entries, if possible no tie-breaker. It fails with cannot_lead if the controller has no vote,
// replays its log or does not respond.
func (c *Client) TransferLeadership(ctx context.Context, id string) (*wire.Leadership, error) {
	peers, err := c.majority(ctx, "")
	if err != nil {
		return nil, err
	}
	if id == "" {
		var best wire.RaftPeer
		for _, p := range peers {
			if !p.Voter || !p.Reachable || p.Leader || p.Halted != "" || lacksLinks(p, peers) {
				continue
			}
			if best.ID == "" || betterSuccessor(p, best) {
				best = p
			}
		}
		if best.ID == "" {
			return nil, newAPIError(http.StatusConflict, wire.CodeCannotLead,
				suggest.Text("no other voter is reachable and connected to a quorum").With(steps.ShowPeers))
		}
		id = best.ID
	}
	return change[wire.Leadership](ctx, c, http.MethodPost, "/v1/members/"+url.PathEscape(id)+"/lead", nil)
}

// lacksLinks reports whether failed links keep a voter from taking over.
func lacksLinks(p wire.RaftPeer, peers []wire.RaftPeer) bool {
	return !p.ReachesMajority(peers) || slices.ContainsFunc(peers, func(l wire.RaftPeer) bool { return l.Leader && !l.LinkedWith(p) })
}

func betterSuccessor(a, b wire.RaftPeer) bool {
	if a.TieBreaker != b.TieBreaker {
		return b.TieBreaker
	}
	return a.Applied > b.Applied
}

// AuditOptions selects changes.
type AuditOptions struct {
	Who   string // only of the client with this name
	Since string // only after this time, in RFC 3339, or within this duration, such as 7d
	Index uint64 // wire.Audit.Next of the previous page, or 0
}

// Audit returns a page of the changes that clients requested, from the node's log, oldest first.
func (c *Client) Audit(ctx context.Context, nodeID string, o AuditOptions) (*wire.Audit, error) {
	q := url.Values{"who": {o.Who}, "since": {o.Since}, "index": {strconv.FormatUint(o.Index, 10)}}
	return ask[wire.Audit](ctx, c, nodeID, &call{path: "/v1/audit?" + q.Encode(), preferLed: true, warnUnled: true})
}

// ask is get from the selected node, or from any.
func ask[T any](ctx context.Context, c *Client, nodeID string, r *call) (*T, error) {
	r.method, r.retryTimeout = http.MethodGet, c.retryTimeout
	begun := time.Now()
	r.enough = func(failures []Failure) bool {
		diagnosed := r.diagnostic && time.Since(begun) >= electionWait && slices.ContainsFunc(failures, lacksLeader)
		return diagnosed || inNoCluster(failures) || allHalted(failures)
	}
	if nodeID != "" {
		n, err := c.find(ctx, nodeID)
		if err != nil {
			return nil, err
		}
		// No other node can respond for this one, so there is less reason to retry.
		r.only, r.retryTimeout = n, min(c.retryTimeout, answerTimeout)
	}
	v, _, err := fetch[T](ctx, c, r)
	if outage, ok := errors.AsType[*OutageError](err); ok && r.only != nil && len(outage.Failures) == 1 {
		if refusal, ok := errors.AsType[*APIError](outage.Failures[0].Err); ok {
			return nil, refusal // only one node was asked, so its own error is enough
		}
	}
	return v, err
}

// inNoCluster reports whether a node has responded that it is not in a cluster. A retry would not
// help, because an operator has to start the missing controllers.
func inNoCluster(failures []Failure) bool {
	return slices.ContainsFunc(failures, func(f Failure) bool {
		refusal, ok := errors.AsType[*APIError](f.Err)
		return ok && refusal.Code == wire.CodeNotInCluster
	})
}

func lacksLeader(f Failure) bool {
	refusal, ok := errors.AsType[*APIError](f.Err)
	return ok && refusal.Code == wire.CodeNoLeader
}

// allHalted reports whether each node has responded that it has halted, which is permanent.
func allHalted(failures []Failure) bool {
	return !slices.ContainsFunc(failures, func(f Failure) bool {
		refusal, ok := errors.AsType[*APIError](f.Err)
		return !ok || refusal.Code != wire.CodeHalted
	})
}

// plain reports whether the client uses addresses without TLS.
func (c *Client) plain() bool { return strings.HasPrefix(c.nodes[0].base, "http://") }

// peerNode parses the address of another controller, which has the scheme of the known ones.
func (c *Client) peerNode(address string) (*node, error) {
	if c.plain() && !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return c.parseNode(address)
}

// askAll requests a path from each node, until one answer is enough. The answers have the order of the nodes; nil: no response.
func askAll[T any](ctx context.Context, c *Client, path string, timeout time.Duration, enough func(*T) bool) []*T {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make([]*T, len(c.nodes))
	var asking sync.WaitGroup
	for i, n := range c.nodes {
		asking.Go(func() {
			answers[i], _, _ = fetch[T](ctx, c, &call{method: http.MethodGet, path: path, only: n, retryTimeout: timeout})
			if answers[i] != nil && enough(answers[i]) {
				cancel()
			}
		})
	}
	asking.Wait()
	return answers
}

// find returns the node with an ID or address.
func (c *Client) find(ctx context.Context, name string) (*node, error) {
	if strings.ContainsAny(name, ":/") {
		return c.peerNode(name)
	}
	isNamed := func(status *wire.RaftStatus) bool { return status != nil && status.Node == name }
	for i, status := range askAll(ctx, c, "/v1/raft/status", lookupTimeout, isNamed) {
		if isNamed(status) {
			return c.nodes[i], nil
		}
	}
	peers, err := c.RaftPeers(ctx, "")
	if err != nil {
		return nil, err
	}
	var known []string
	for _, peer := range peers {
		address := peer.Address
		if c.plain() {
			address = peer.HTTP
		}
		if peer.ID == name && c.dialController == nil && strings.HasPrefix(c.nodes[0].base, socketScheme) {
			return nil, fmt.Errorf("the socket of this machine reaches only its own controller; run the command on %s, or log in with rc login and a join code from: rc token create --role admin --name NAME", name)
		}
		if peer.ID == name && address != "" {
			return c.peerNode(address)
		}
		known = append(known, peer.ID)
	}
	return nil, newAPIError(http.StatusNotFound, wire.CodeNotFound,
		suggest.Textf("no address known for controller %q; the cluster contains %s; use its address instead",
			name, strings.Join(known, ", ")).With(steps.ShowPeers))
}
