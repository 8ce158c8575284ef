package api

import (
	"fmt"
	"slices"
	"strings"

	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/internal/text/nearest"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// logKinds returns, sorted, the valid values of LogFilter.Kind (rc raft log --kind): every kind of
// command or Raft entry, each command's prefix (such as "job" for "job.kill"), and the aliases and
// categories that package wire defines.
func logKinds() []string {
	kinds := []string{
		wire.KindEnqueue, wire.KindSchedule, wire.KindAllocate, wire.KindAutoRecover, wire.KindEffect, wire.KindDecision,
		string(inspect.Noop), string(inspect.Configuration), string(inspect.Barrier), string(inspect.Command), string(inspect.Unknown),
	}
	for _, kind := range command.Kinds() {
		group, _, _ := strings.Cut(kind.String(), ".")
		kinds = append(kinds, kind.String(), group)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// ParseKind sets f.Kind from text. If the kind is unknown, the error lists the valid ones.
func (f *LogFilter) ParseKind(text string) error {
	f.Kind = strings.ToLower(text)
	kinds := logKinds()
	if text == "" || slices.Contains(kinds, f.Kind) {
		return nil
	}
	hint := ""
	if near := nearest.Word(f.Kind, kinds); near != "" {
		hint = fmt.Sprintf(" (did you mean %q?)", near)
	}
	return badRequest("unknown kind %q%s; use one of: %s", logtext.OneLine(text, logtext.MaxShownText), hint, strings.Join(kinds, ", "))
}

// selectsCommand reports whether the command on a line of rc raft log matches f.Kind. It ignores
// the events that the command caused; see selectsEffect.
func (f LogFilter) selectsCommand(line wire.RaftEntry) bool {
	switch f.Kind {
	case wire.KindEnqueue:
		return line.Kind == command.KindJobEnqueue.String()
	case wire.KindAutoRecover:
		return line.Kind == command.KindRecover.String()
	case wire.KindDecision:
		return line.Decision != "" && line.Decision != wire.DecisionAccepted
	}
	return f.Kind == "" || f.Kind == line.Kind || strings.HasPrefix(line.Kind, f.Kind+".")
}

// selectsEffect reports whether e, an event that a command caused, makes that command match f.Kind.
// If f also filters by job, device or host, then e itself must match that filter, because the
// command that ends one job can also start another.
func (f LogFilter) selectsEffect(e journal.Event) bool {
	if f.about() && !f.event(e) {
		return false
	}
	switch f.Kind {
	case wire.KindSchedule, wire.KindAllocate:
		return e.Kind == journal.Placed
	case wire.KindAutoRecover:
		return e.Kind == journal.Recovered
	}
	return f.Kind == wire.KindEffect && e.Text != ""
}

// kindWords returns substrings for prefiltering the on-disk log history, because searching the
// files is faster than decoding them. Every entry that matches f.Kind contains at least one of the
// substrings. It returns nil if no substring can narrow the search.
func (f LogFilter) kindWords() []journal.Word {
	switch f.Kind {
	case "", wire.KindEffect, wire.KindDecision:
		return nil
	case wire.KindEnqueue:
		return []journal.Word{journal.KindPrefix(command.KindJobEnqueue.String())}
	case wire.KindSchedule, wire.KindAllocate:
		return []journal.Word{journal.EventOf(journal.Placed)}
	case wire.KindAutoRecover:
		return []journal.Word{journal.KindPrefix(command.KindRecover.String()), journal.EventOf(journal.Recovered)}
	}
	return []journal.Word{journal.KindPrefix(f.Kind)}
}
