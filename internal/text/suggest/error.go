package suggest

import (
	"errors"
	"strings"
)

// Stepper is an error with next steps. Its text ends with them, as in Message.String, so that code
// that only prints or wraps the error loses no advice.
type Stepper interface {
	error
	NextSteps() []Step
}

// Err returns an error that consists of the message.
func (m Message) Err() error { return &stepError{message: m} }

// Wrap returns err with more steps, or nil if err is nil.
func Wrap(err error, steps ...Step) error {
	if err == nil {
		return nil
	}
	return &stepError{message: Of(err).With(steps...), cause: err}
}

type stepError struct {
	message Message
	cause   error
}

func (e *stepError) Error() string     { return e.message.String() }
func (e *stepError) NextSteps() []Step { return e.message.Steps }
func (e *stepError) Unwrap() error     { return e.cause }

// Of returns the text of an error, and the steps of the first Stepper in its chain.
func Of(err error) Message {
	if stepper, ok := errors.AsType[Stepper](err); ok {
		return Detach(err.Error(), stepper.NextSteps())
	}
	return Text(err.Error())
}

// Detach reverses Message.String for known steps: it returns them with the rest of the text.
func Detach(text string, steps []Step) Message {
	if len(steps) > 0 {
		text = strings.Replace(text, stepsAfterText(steps), "", 1)
	}
	return Text(text).With(steps...)
}
