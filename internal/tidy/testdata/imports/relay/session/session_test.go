package session_test

import (
	_ "github.com/hashicorp/raft" // want "it belongs to raftnode"
	_ "pgregory.net/rapid"
	_ "rcd/jepsen/sim"
	_ "rcd/raftnode" // want "layer 4 is not below layer 3"
	_ "rcd/relay/session"
)
