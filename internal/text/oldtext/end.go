package oldtext

import "strings"

// endWords matches the fixed words with which the details of the end of a job begin.
var endWords = pattern(`^: (succeeded|(set-up )?failed with exit code \d+|not started|out of memory|killed|cancelled|released|lost)\b`)

// End returns what may follow the headline of a sentence about the end of a job, such as ": succeeded". It
// has no free text, and is "" for other sentences. Newer versions have wire.LoggedEnd.
func End(headline, sentence string) string {
	if !strings.HasSuffix(headline, " ended") {
		return ""
	}
	return endWords().FindString(strings.TrimPrefix(sentence, headline))
}
