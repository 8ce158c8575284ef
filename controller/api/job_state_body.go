package api

import (
	"bytes"
	"context"
	"encoding/json"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

// stateBody is the response of GET /v1/state. It encodes to the JSON of a wire.State, but one
// queued job at a time. Encoding a long queue as one value requires memory copies of many
// megabytes. The garbage collector cannot interrupt those copies, so they would stall all other
// requests.
type stateBody struct {
	rest   wire.State // everything except the queued jobs; rest.Queued is empty
	queued []*model.Job
	who    auth.Identity
}

// partBytes is the size at which encode finishes one chunk of JSON and starts the next.
const partBytes = 64 << 10

// encode returns the response's JSON as a list of chunks, to be written in order. It lets other
// reads run between the chunks.
func (s *stateBody) encode(ctx context.Context) (parts [][]byte, err error) {
	defer signalWaiting(ctx)()
	kept := len(s.queued)*listedBytes + (len(s.rest.Devices)+len(s.rest.Jobs)+1)*rowBytes
	if err := yieldSlot(ctx, kept); err != nil {
		return nil, err
	}
	rest, err := json.Marshal(&s.rest)
	if err != nil {
		return nil, err
	}
	const empty = `"queued":[]` // cannot occur inside a string, where quotes are escaped
	at := bytes.Index(rest, []byte(empty)) + len(empty) - 1
	parts = append(parts, rest[:at])
	var part bytes.Buffer
	var job wire.Job
	out, queue := json.NewEncoder(&part), abridger{who: s.who}
	for i, j := range s.queued {
		if i > 0 {
			part.WriteByte(',')
		}
		job = queue.wireJob(j)
		if err := out.Encode(&job); err != nil {
			return nil, err
		}
		part.Truncate(part.Len() - 1) // remove the newline that Encode adds
		if part.Len() >= partBytes {
			parts = append(parts, bytes.Clone(part.Bytes()))
			kept += part.Len()
			part.Reset()
			if err := yieldSlot(ctx, kept); err != nil {
				return nil, err
			}
		}
	}
	part.Write(rest[at:])
	part.WriteByte('\n')
	return append(parts, part.Bytes()), nil
}

// encode returns a reply's body as a list of chunks to be written in order, and its content type.
func (rep *reply) encode(ctx context.Context) (parts [][]byte, contentType string, err error) {
	switch body := rep.body.(type) {
	case nil:
		return [][]byte{rep.raw}, rep.contentType, nil
	case *stateBody:
		parts, err = body.encode(ctx)
	case *psBody:
		parts, err = body.encode(ctx)
	default:
		var raw []byte
		raw, err = json.Marshal(body)
		parts = [][]byte{append(raw, '\n')}
	}
	return parts, "application/json", err
}
