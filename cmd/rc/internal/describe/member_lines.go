package describe

import (
	"strings"

	"rcd/internal/text/textfmt"
)

// MemberLines collects messages about the members of an array, so that a host that is away causes only one.
type MemberLines struct {
	order   []string
	members map[string][]string // by line
}

// Add adds a message, which does not name its job.
func (l *MemberLines) Add(member, line string) {
	if l.members == nil {
		l.members = map[string][]string{}
	}
	if l.members[line] == nil {
		l.order = append(l.order, line)
	}
	l.members[line] = append(l.members[line], member)
}

// namedMembers is how many members a line names.
const namedMembers = 3

// Lines returns each message once, after its members.
func (l *MemberLines) Lines() (lines []string) {
	for _, line := range l.order {
		members := l.members[line]
		names := strings.Join(members[:min(len(members), namedMembers)], ", ")
		if len(members) > namedMembers {
			names += " and " + textfmt.Count(len(members)-namedMembers, "other")
		}
		lines = append(lines, names+": "+line)
	}
	return lines
}
