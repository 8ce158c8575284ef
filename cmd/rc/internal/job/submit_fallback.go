package job

import (
	"slices"
	"strings"
	"unicode"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
	"rcd/fsm/command"
	"rcd/internal/version"
	"rcd/wire"
)

// droppableOption is a submit option that a job can run without.
type droppableOption struct {
	flag   string
	level  uint32 // the feature level that the option requires
	effect string // of running without it, for the warning
	isSet  func(client.SubmitOptions) bool
	drop   func(*client.SubmitOptions)
}

// droppableOptions are omitted, with a warning, on a cluster that does not support them yet. Any
// other unsupported option fails the submission. Never list an option that a job needs in order to
// find its inputs or keep its data.
var droppableOptions = []droppableOption{{
	flag:   "--mirror-home",
	level:  command.LevelMirrorHome,
	effect: noHome,
	isSet:  func(o client.SubmitOptions) bool { return o.Mirror != nil && o.Mirror.Home != "" },
	drop: func(o *client.SubmitOptions) { // runs before the mirror is dropped
		o.Mirror = new(*o.Mirror)
		o.Mirror.Home = ""
	},
}, {
	flag:   "--mirror",
	level:  command.LevelMirror,
	effect: otherPath,
	isSet:  func(o client.SubmitOptions) bool { return o.Mirror != nil },
	drop:   func(o *client.SubmitOptions) { o.Mirror = nil },
}}

// submitWithFallback submits a job, an array or a service. After a rejection, it retries once without
// the droppable options that are above the cluster's feature level.
func (r *Tracker) submitWithFallback(o client.SubmitOptions) error {
	if o.Mirror != nil && strings.ContainsFunc(o.Mirror.Path, unicode.IsControl) { // every leader rejects that
		o.Mirror = nil
		r.emit(Warning{Text: "the project's path contains a control character; " + otherPath})
	}
	err := r.submit(o)
	// A leader that knows an option reports the feature level. An older one reports an unknown field,
	// with the same code as for any invalid request, so only the level identifies the option.
	if !failure.HasCode(err, string(command.FeatureRefused), wire.CodeBadRequest) {
		return err
	}
	if err := r.checkVolumeLevel(o); err != nil {
		return err
	}
	unsupported := r.unsupportedOptions(o)
	if len(unsupported) == 0 {
		return err
	}
	for _, option := range unsupported {
		option.drop(&o)
	}
	if err := r.submit(o); err != nil {
		return err
	}
	for _, option := range unsupported {
		r.emit(Warning{Text: option.flag + " requires " + version.OfLevel(option.level) + ", which the cluster has not reached; " + option.effect})
	}
	return nil
}

// unsupportedOptions returns the droppable options in o that are above the cluster's feature level,
// or none if the level cannot be read.
func (r *Tracker) unsupportedOptions(o client.SubmitOptions) []droppableOption {
	used := slices.DeleteFunc(slices.Clone(droppableOptions), func(option droppableOption) bool { return !option.isSet(o) })
	if len(used) == 0 {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	cluster, err := r.Client.Members(ctx)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(used, func(option droppableOption) bool { return option.level <= cluster.FeatureLevel })
}
