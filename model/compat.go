package model

import (
	"fmt"
	"strings"
)

// HostProtocol returns the version of the agent protocol (wire.AgentProtocol) from which on a host supports
// all options of the job; 0: any. An older agent would ignore an option and run the job without it, so the
// lease table uses only hosts with this version. Each new option that a host must not ignore gets a row
// here, in any order.
func (s *JobSpec) HostProtocol() int {
	// The rows hold values. With functions, every caller's JobSpec would escape to the heap.
	options := [...]struct {
		protocol int
		isSet    bool
	}{
		{protocolImages, s.Image != ""},
		{protocolBundles, s.Bundle != nil},
		{protocolMemory, s.MemoryBytes != 0},
		{protocolImageOptions, s.HasImageOptions()},
		{ProtocolRequeue, s.HasEndOptions()},
		{ProtocolResults, s.UsesResults()},
		{ProtocolServed, len(s.FromPaths) > 0},
		{ProtocolSecrets, len(s.Secrets) > 0},
		{ProtocolServices, s.Serves != nil},
		{ProtocolSetup, s.Setup != "" || s.Rebuild},
		{ProtocolVolumes, len(s.Volumes) > 0},
		{ProtocolParts, s.VRAMBytes != 0},
	}
	highest := 0
	for _, o := range options {
		if o.isSet {
			highest = max(highest, o.protocol)
		}
	}
	return highest
}

// protocolTerm is the beginning of the term that SelectHosts appends.
const protocolTerm = "," + ProtocolLabel + ">="

// SelectHosts restricts the selector of a job, if it has one, to hosts that support all its options, have its
// volumes and meet its requirements. A job with NoGPU that names no slot gets a selector for slots, and one that names
// a slot gets NoGPU. A job with VRAMBytes that names no device gets a selector for GPUs of that size.
func (s *JobSpec) SelectHosts() {
	s.NoGPU = s.NoGPU || s.Kind != KindCopy && IsSlot(s.Pinned)
	anyDevice := (s.NoGPU || s.VRAMBytes != 0) && s.Pinned == "" && s.Hold == 0 && s.Of == 0
	version := s.HostProtocol()
	if s.Selector == "" && !anyDevice || version == 0 && !s.HasRequirements() {
		return
	}
	s.Selector = WithoutProtocol(s.Selector)
	if hosts := s.Volumes.selectorTerm(); s.HasRequirements() || s.VRAMBytes != 0 || hosts != "" {
		if s.Selector != "" {
			s.Selector += ","
		}
		s.Selector += s.requirementTerms() + s.vramTerms() + hosts
	}
	if version > 0 {
		s.Selector += fmt.Sprint(protocolTerm, version)
	}
}

// WithoutProtocol returns a selector as it was submitted, without the terms of SelectHosts.
func WithoutProtocol(selector string) string {
	selector = withoutRequirements(selector)
	if i := strings.LastIndex(selector, protocolTerm); i >= 0 && !strings.Contains(selector[i+1:], ",") {
		return selector[:i]
	}
	return selector
}
