// Package oldtext extracts fields from the sentences of older versions, which stored and sent
// only the sentences. A cluster below feature level 7 still stores them in that way.
//
// A field that is set always wins. The patterns describe released versions, so they never follow a
// change of today's wording. If new code needs a part of a sentence, add a field.
package oldtext
