package fsm

import (
	"rcd/fsm/command"
	"rcd/model/selector"
)

// levelNominal is the feature level of scheduler.Scheduler.Nominal, and of the operators > and <.
const levelNominal = command.LevelResults

// parseSelector parses a selector with the scheduler's comparison rules at v's feature level. The
// error is a *selector.Error.
func (v *View) parseSelector(text string) (selector.Selector, error) {
	if v.meta.Feature >= levelNominal {
		return selector.Parse(text)
	}
	parsed, err := selector.ParseExact(text)
	if v.meta.Feature < levelUnits {
		parsed = parsed.Legacy()
	}
	return parsed, err
}

// parseNewSelector is parseSelector for a job that is being submitted. It also refuses unknown units.
func (v *View) parseNewSelector(text string) (selector.Selector, error) {
	parsed, err := v.parseSelector(text)
	if err != nil {
		return parsed, err
	}
	return parsed, parsed.CheckUnits()
}

// lastSelector caches the most recently submitted valid selector, which consecutive submissions
// usually share.
type lastSelector struct {
	text   string
	level  uint32 // the feature level used for parsing, or 0 if the cache is empty
	parsed selector.Selector
}

// parse returns the result of v.parseNewSelector, from the cache if possible.
func (l *lastSelector) parse(v *View, text string) (selector.Selector, error) {
	if l.level == v.meta.Feature && l.text == text {
		return l.parsed, nil
	}
	parsed, err := v.parseNewSelector(text)
	if err == nil {
		*l = lastSelector{text, v.meta.Feature, parsed}
	}
	return parsed, err
}
