package shim

import (
	"rcd/agent/proc"
	"rcd/model"
)

const (
	extrasName = "extras.cbor"
	kindExtras = 6
)

// extras are the fields of a Spec without which a job may still run. They have their own file, because
// a shim of an earlier build rejects a spec with a field that it does not know.
type extras struct {
	Share     *proc.Share     `cbor:"1,keyasint,omitempty"`
	Warnings  []string        `cbor:"2,keyasint,omitempty"`
	Derived   []string        `cbor:"3,keyasint,omitempty"`
	Directory string          `cbor:"4,keyasint,omitempty"`
	Outer     *Image          `cbor:"160,keyasint,omitempty"`
	Stop      Stop            `cbor:"205,keyasint,omitzero"`
	RC        string          `cbor:"206,keyasint,omitempty"`
	Prepared  *model.Prepared `cbor:"234,keyasint,omitempty"`
	Options   []string        `cbor:"260,keyasint,omitempty"`
	Setup     *Setup          `cbor:"830,keyasint,omitempty"`
	OnePipe   bool            `cbor:"800,keyasint,omitempty"`
	Project   *Project        `cbor:"983,keyasint,omitempty"`
	Keyboard  bool            `cbor:"984,keyasint,omitempty"`
	Site      Site            `cbor:"1010,keyasint,omitzero"`
	Umask     model.Umask     `cbor:"1460,keyasint,omitempty"`
	Checks    string          `cbor:"1461,keyasint,omitempty"`
	Digest    string          `cbor:"164,keyasint,omitempty"`
	InMemory  bool            `cbor:"1470,keyasint,omitempty"`
}

// writeExtras stores the extras of a spec, before the spec itself.
func writeExtras(dir string, s Spec) error {
	if err := writeLimits(dir, s); err != nil {
		return err
	}
	defaultStreams := !s.OnePipe && !s.Keyboard && !s.OutputInMemory
	noSettings := s.Share == nil && s.Outer == nil && s.Environment == nil && s.Stop == (Stop{})
	noValues := len(s.Warnings)+len(s.Derived)+len(s.Directory)+len(s.RC)+len(s.ContainerOptions)+len(s.OwnUmask)+len(s.ImageChecks)+len(s.RequiredDigest) == 0
	if defaultStreams && noSettings && noValues {
		return nil
	}
	return writeRecord(dir, extrasName, kindExtras, extras{Share: s.Share, Warnings: s.Warnings, Derived: s.Derived, Directory: s.Directory, Outer: s.Outer, Stop: s.Stop, RC: s.RC, Prepared: s.Prepared, Options: s.ContainerOptions, OnePipe: s.OnePipe, Keyboard: s.Keyboard, Setup: s.Environment, Project: s.Project, Site: s.Site, Umask: s.OwnUmask, Checks: s.ImageChecks, Digest: s.RequiredDigest, InMemory: s.OutputInMemory}, replace)
}

// readExtras adds the stored extras to a spec. An agent of an earlier build stores none, and a power cut may
// have damaged them.
func readExtras(dir string, s *Spec) {
	var e extras
	if readRecord(dir, extrasName, kindExtras, &e) == nil {
		s.Share, s.Warnings, s.Derived, s.Directory, s.Outer = e.Share, e.Warnings, e.Derived, e.Directory, e.Outer
		s.Stop, s.RC, s.Prepared = e.Stop, e.RC, e.Prepared
		s.ContainerOptions, s.OnePipe, s.Keyboard = e.Options, e.OnePipe, e.Keyboard
		s.Environment, s.Project = e.Setup, e.Project
		s.Site, s.OwnUmask = e.Site, e.Umask
		s.ImageChecks, s.RequiredDigest, s.OutputInMemory = e.Checks, e.Digest, e.InMemory
	}
	readLimits(dir, s)
}
