package fsm

import "rcd/model/selector"

// parseSelector returns a selector that compares as the scheduler does at the feature level of v. The
// error is a *selector.Error.
func (v *View) parseSelector(text string) (selector.Selector, error) {
	parsed, err := selector.Parse(text)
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
