package model

import (
	"fmt"
	"strings"
)

// HostProtocol returns the version of the agent protocol (wire.AgentProtocol) from which on a host supports
// all options of the job; 0: any. An older agent would ignore an option and run the job without it, so the
// lease table uses only hosts with this version. Each new option that a host must not ignore belongs here.
func (s *JobSpec) HostProtocol() int {
	if s.Bundle != nil {
		return protocolBundles
	}
	if s.Image != "" {
		return 3
	}
	return 0
}

// protocolTerm is the beginning of the term that SelectHosts appends.
const protocolTerm = "," + ProtocolLabel + ">="

// SelectHosts restricts the selector of a job, if it has one, to hosts that support all its options.
func (s *JobSpec) SelectHosts() {
	if version := s.HostProtocol(); version > 0 && s.Selector != "" {
		s.Selector = WithoutProtocol(s.Selector) + fmt.Sprint(protocolTerm, version)
	}
}

// WithoutProtocol returns a selector as it was submitted, without the term of SelectHosts.
func WithoutProtocol(selector string) string {
	if i := strings.LastIndex(selector, protocolTerm); i >= 0 && !strings.Contains(selector[i+1:], ",") {
		return selector[:i]
	}
	return selector
}
