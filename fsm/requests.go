package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/internal/sorted"
	"rcd/internal/text/steps"
	"rcd/model"
)

// requestName returns the key of a request row. It starts with the length of the scope, which makes
// it unique.
func requestName(scope, id string) string {
	var length [8]byte
	binary.BigEndian.PutUint64(length[:], uint64(len(scope)))
	return string(length[:]) + scope + id
}

// namedRequest is a request with its requestName.
type namedRequest struct {
	command.Request
	key string
}

// reservedRequests is the number of request IDs beyond max_requests that are reserved for commands
// other than submits.
const reservedRequests = 1000

// once runs a command at most once per request ID. It stores the IDs of accepted commands only,
// because a rejected command has had no effect and can be repeated. A command can have two IDs;
// either identifies it, and both are stored.
//
// If the table is full of recent IDs, only submits are rejected, because a limit must not block
// operators. The IDs of other commands have reservedRequests additional rows. Beyond these a
// command runs without its ID being stored, and a retry runs again. That is harmless: it changes
// nothing, or is rejected because the job has ended or the device is ready.
func (t *txn) once(c command.Command, run func() outcome) outcome {
	ids := make([]namedRequest, 0, 2)
	for _, r := range []command.Request{c.Request, c.Also} {
		if len(r.ID) > command.MaxRequestID {
			return reject(command.BadRequest, "the request ID is longer than %d bytes; use a shorter one, such as a UUID", command.MaxRequestID)
		}
		if r.ID != "" {
			ids = append(ids, namedRequest{r, requestName(r.Scope, r.ID)})
		}
	}
	var earlier *model.Request
	var known string
	for _, r := range ids {
		row := t.requests.get(r.key)
		if row == nil {
			continue
		}
		if (r.Strict && !bytes.Equal(r.Digest, row.Digest)) || uint16(c.Kind) != row.Kind || forArray(c) != (row.Array != 0) {
			return reject(command.KeyReused, "this request ID was already used for a different request; use a new one")
		}
		if earlier == nil {
			earlier, known = row, r.key
		}
	}
	submits := c.Kind == command.KindJobEnqueue || c.Kind == command.KindServiceSet
	bound := t.settings.MaxRequests
	if !submits {
		bound += reservedRequests
	}
	if t.meta.Feature >= levelFair && !submits { // submits may be using their reserve
		bound = max(bound, t.held.total[heldRequests]+reservedRequests)
	}
	_, room := t.evictable(ids, bound)
	room = room || t.admitsRequests(t.requester(c), len(ids))
	var a outcome
	switch {
	case earlier != nil && !defect.Requests:
		a = outcome{jobs: earlier.Jobs, array: earlier.Array, device: earlier.Device, known: known, firstCode: command.Code(earlier.Outcome)}
		a.Repeat, a.Kill = true, command.KillOutcome(earlier.Kill)
	case !room && submits:
		holders := ""
		if t.meta.Feature >= levelFair {
			holders = whose(t.held.largest(heldRequests), "submit")
		}
		return reject(command.QueueFull, "too many requests in the last %dm (max_requests is %d)%s; submit again later, or have an administrator raise max_requests",
			t.settings.RequestMinAgeMS/minuteMS, t.settings.MaxRequests, holders).with(steps.ShowQueue)
	default:
		a = run()
	}
	if a.Code == command.OK && room {
		a.requests = t.storeRequests(c, ids, a, bound)
	}
	return a
}

// forArray reports whether the result of a command is an array instead of jobs.
func forArray(c command.Command) bool {
	switch b := c.Body.(type) {
	case *command.JobEnqueue:
		return b.HasTemplate()
	case *command.JobChange:
		return b.Array
	case *command.JobKill:
		return b.Array
	}
	return false
}

// storeRequests stores the IDs that are not in the table yet, with the result of an accepted
// command, and returns their keys.
func (t *txn) storeRequests(c command.Command, ids []namedRequest, a outcome, bound int64) (keys []string) {
	oldest, _ := t.evictable(ids, bound)
	for _, k := range oldest {
		t.dropRequest(k)
	}
	for _, r := range ids {
		if t.requests.get(r.key) != nil {
			continue
		}
		row := model.Request{
			Scope: r.Scope, ID: r.ID, Digest: r.Digest, Kind: uint16(c.Kind),
			Jobs: a.jobs, Array: a.array, Device: a.device, Kill: uint8(a.Kill), UptimeMS: t.UptimeMS(), Submitter: t.requester(c),
		}
		t.requests.putAt(r.key, row)
		t.held.countRequest(&row, 1)
		t.requestAge.add(requestKey{row.UptimeMS, r.key})
		keys = append(keys, r.key)
	}
	return keys
}

// evictable returns the oldest requests, oldest first, that must be deleted to store the IDs that
// are not in the table yet, and whether that is possible within bound rows. It deletes nothing,
// because the command may still be rejected. It never returns the rows of the IDs themselves. If
// the table is far above a limit that was lowered, job.prune reduces it.
func (t *txn) evictable(ids []namedRequest, bound int64) (oldest []requestKey, enough bool) {
	if int64(t.requests.len()+len(ids)) <= bound {
		return nil, true
	}
	var own []string
	fresh := 0
	for _, r := range ids {
		if t.requests.get(r.key) == nil {
			fresh++
		} else {
			own = append(own, r.key)
		}
	}
	over := int64(t.requests.len()+fresh) - bound
	switch {
	case fresh == 0 || over <= 0:
		return nil, true
	case over > maxPruneRows:
		return nil, false
	}
	sorted.SetTree(t.requestAge.tree).Scan(func(k requestKey) bool {
		if t.UptimeMS()-k.uptime < t.settings.RequestMinAgeMS {
			return false
		}
		if !slices.Contains(own, k.key) {
			oldest = append(oldest, k)
		}
		return int64(len(oldest)) < over
	})
	return oldest, int64(len(oldest)) == over
}

// dropOldestRequest deletes the oldest request. It returns false if there is none, or if it is too
// recent.
func (t *txn) dropOldestRequest() bool {
	oldest, ok := t.requestAge.tree.Min()
	if !ok || t.UptimeMS()-oldest.uptime < t.settings.RequestMinAgeMS {
		return false
	}
	t.dropRequest(oldest)
	return true
}

func (t *txn) dropRequest(k requestKey) {
	t.requestAge.drop(k)
	t.held.countRequest(t.requests.remove(k.key), -1)
}
