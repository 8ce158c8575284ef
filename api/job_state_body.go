package api

import (
	"bytes"
	"encoding/json"

	"rcd/model"
	"rcd/wire"
)

// stateBody is a wire.State whose queue is converted and encoded job by job. As one value, a long queue needs
// copies of many megabytes, which the garbage collector cannot interrupt, so all other requests would wait.
type stateBody struct {
	rest   wire.State // with an empty Queued
	queued []*model.Job
	who    Identity
}

// partBytes is the length from which a part of an encoded state is complete.
const partBytes = 64 << 10

// encode returns the JSON in parts.
func (s *stateBody) encode() (parts [][]byte, err error) {
	rest, err := json.Marshal(&s.rest)
	if err != nil {
		return nil, err
	}
	const empty = `"queued":[]` // no text contains it, because its quotes would be escaped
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
		part.Truncate(part.Len() - 1) // the newline
		if part.Len() >= partBytes {
			parts = append(parts, bytes.Clone(part.Bytes()))
			part.Reset()
		}
	}
	part.Write(rest[at:])
	part.WriteByte('\n')
	return append(parts, part.Bytes()), nil
}

// encode returns the body of a reply in parts, and its type.
func (rep *reply) encode() (parts [][]byte, contentType string, err error) {
	switch body := rep.body.(type) {
	case nil:
		return [][]byte{rep.raw}, rep.contentType, nil
	case *stateBody:
		parts, err = body.encode()
	case *psBody:
		parts, err = body.encode()
	default:
		var raw []byte
		raw, err = json.Marshal(body)
		parts = [][]byte{append(raw, '\n')}
	}
	return parts, "application/json", err
}
