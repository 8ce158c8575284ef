package wire

import (
	"strings"
	"testing"
)

func TestFailureToleranceDependsOnTheLinksBetweenVoters(t *testing.T) {
	for _, c := range []struct {
		voters, cut, without string // one letter per voter; "ab" in cut means that a reports that it cannot reach b
		want                 int
	}{
		{"abc", "", "", 1}, {"abc", "bc", "", 0}, {"abc", "ab bc ca", "", -1},
		{"abc", "bc", "a", -1}, {"abc", "bc", "b", 0}, {"abc", "bc", "c", 0},
		{"abcde", "", "", 2}, {"abcde", "ab", "", 1}, {"abcde", "ab cd", "", 1},
		{"abcde", "ac ad bc bd", "", 0}, {"abcde", "ac ad bc bd", "e", -1}, {"abcde", "ac ad bc bd", "a", 0},
		{"abcde", "bc bd be cd ce de", "", 0}, {"abcde", "ab ac ad ae", "", 1},
	} {
		var peers []RaftPeer
		for _, id := range strings.Split(c.voters, "") {
			p := RaftPeer{ID: id, Voter: true, Reachable: true}
			for link := range strings.FieldsSeq(c.cut) {
				if link[:1] == id {
					p.Unreachable = append(p.Unreachable, link[1:])
				}
			}
			peers = append(peers, p)
		}
		if q := QuorumOf(peers, c.without); q.Spare() != c.want || q.Kept() != (c.want >= 0) {
			t.Errorf("%+v: got %+v", c, q)
		}
	}
}
