// Package suggest describes what a user can do next, as data. A Step is a label and an argument
// list, and a Message is a text with its steps. The text for people and the fields for programs are
// both derived from these values, so no code has to find a command in a sentence.
//
// Start with step.go. error.go attaches steps to errors.
package suggest
