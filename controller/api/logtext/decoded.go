package logtext

import (
	"sync"

	"rcd/fsm/command"
	"rcd/model"
)

// Decoded is a decoded Raft log entry, with copies of the single-job submissions in it so that
// they need not be decoded again.
type Decoded struct {
	command.Entry
	submits []*submitCopy // indexed by command position; nil for other commands
}

// copyBytes is about how much more memory a submitCopy uses than the encoded command.
const copyBytes = 1 << 10

// Keep returns an entry that is about to be applied, and the approximate memory that it retains. It
// copies the commands that submit a single job, so call it before the state machine modifies them.
func Keep(entry command.Entry, commands []command.Command) (kept *Decoded, bytes int) {
	kept = &Decoded{entry, make([]*submitCopy, len(commands))}
	for i, cmd := range commands {
		bytes += len(entry.Commands[i])
		if b, ok := cmd.Body.(*command.JobEnqueue); ok && isSimpleSubmit(b) {
			kept.submits[i] = copySubmit(cmd, b)
			bytes += copyBytes + len(entry.Commands[i])
		}
	}
	return kept, bytes
}

// submitCopy is a copy of a command that submits one job, taken before the state machine modifies
// the command.
type submitCopy struct {
	cmd  command.Command // cmd.Body points to body, and body.Jobs to jobs
	body command.JobEnqueue
	jobs [1]model.JobSpec
}

// submitCopies pools submitCopy values, because a model.JobSpec is large.
var submitCopies = sync.Pool{New: func() any { return new(submitCopy) }}

func copySubmit(cmd command.Command, body *command.JobEnqueue) *submitCopy {
	c := submitCopies.Get().(*submitCopy)
	c.jobs[0] = body.Jobs[0]
	c.body = *body
	c.body.Jobs = c.jobs[:]
	c.cmd = cmd
	c.cmd.Body = &c.body
	return c
}

// decodeEntry decodes a Raft log entry. All elements of the result's submits field are nil.
func decodeEntry(data []byte) (*Decoded, error) {
	entry, err := command.DecodeEntry(data)
	return &Decoded{entry, make([]*submitCopy, len(entry.Commands))}, err
}

// command returns the entry's command at the given position, decoding it unless a copy exists.
func (e *Decoded) command(position int) (command.Command, error) {
	if c := e.submits[position]; c != nil {
		return c.cmd, nil
	}
	return command.Decode(e.Commands[position])
}

// Release returns the copies of submissions to the pool. e must not be used afterward.
func (e *Decoded) Release() {
	for _, c := range e.submits {
		if c != nil {
			*c = submitCopy{} // the job can contain secrets
			submitCopies.Put(c)
		}
	}
}

// isSimpleSubmit reports whether b submits a single job that refers to no other jobs. A shallow
// copy of such a job stays intact when the command is applied: the state machine replaces some of
// the job's fields, but does not modify the data that they point to.
func isSimpleSubmit(b *command.JobEnqueue) bool {
	return len(b.Jobs) == 1 && !b.HasTemplate() && len(b.Jobs[0].After) == 0 && !b.Jobs[0].HasSources()
}
