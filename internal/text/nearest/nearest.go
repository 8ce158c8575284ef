// Package nearest finds the known word that a user most likely meant.
package nearest

import "strings"

// far is the distance from which a word is another one, not a typing error.
const far = 3

// Word returns the element of known that is nearest to word, or "" if none is near: at most two typing
// errors, or the beginning of a known word.
func Word(word string, known []string) string {
	best, least := "", far
	for _, k := range known {
		n := distance(word, k)
		if strings.HasPrefix(k, word) {
			n = min(n, far-1)
		}
		if n < least && n < len(word) {
			best, least = k, n
		}
	}
	return best
}

// distance returns the number of characters to insert, delete, replace or exchange with their neighbour to
// get from a to b.
func distance(a, b string) int {
	from, to := []rune(a), []rune(b)
	rows := make([][]int, len(from)+1) // rows[i][j] is the distance of the first i and j characters
	for i := range rows {
		rows[i] = make([]int, len(to)+1)
		for j := range rows[i] {
			switch {
			case i == 0 || j == 0:
				rows[i][j] = i + j
				continue
			case from[i-1] == to[j-1]:
				rows[i][j] = rows[i-1][j-1]
			default:
				rows[i][j] = 1 + min(rows[i-1][j], rows[i][j-1], rows[i-1][j-1])
			}
			if i > 1 && j > 1 && from[i-1] == to[j-2] && from[i-2] == to[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(from)][len(to)]
}
