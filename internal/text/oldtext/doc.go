// Package oldtext recovers structured fields from the text that older versions stored in the lease
// table and the journal. Clusters below feature level 7 still store only text.
//
// A field that is already set takes precedence. The patterns match released versions, so never
// update them when a current message is reworded. If new code needs part of a message, add a field.
//
// Start with oldtext.go. reword.go rewords stored text for display.
package oldtext
