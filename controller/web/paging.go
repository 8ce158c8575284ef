package web

// pageLinks contains the addresses of the other pages of a list, or "" where there is none.
type pageLinks struct{ First, Previous, Next, Last string }

// pageOf returns the rows of the page that begins at a position, that position, and the links to the other pages.
// A position after the end selects the last page, because a list can shrink while a page is open.
func pageOf[T any](all []T, from, size int, link func(from int) string) (rows []T, start int, links pageLinks) {
	last := max(len(all)-1, 0) / size * size
	from = min(max(from, 0), last)
	if from > 0 {
		links.First, links.Previous = link(0), link(max(from-size, 0))
	}
	if from < last {
		links.Next, links.Last = link(from+size), link(last)
	}
	return all[from:min(from+size, len(all))], from, links
}
