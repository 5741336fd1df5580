package ui

// column describes a column of a sortable table.
type column struct {
	name, title   string
	alignRight    bool // for numbers
	descByDefault bool // the first click sorts in descending order
	hideOnNarrow  bool
}

// columnHeader is the view model of a column's header cell.
type columnHeader struct {
	Title        string
	Sort         string // ascending, descending or none, for aria-sort
	URL          string // sorts by this column, or reverses the order; "": not sortable
	AlignRight   bool
	HideOnNarrow bool
}

// buildHeader returns c's header in a table that is currently sorted by the column named by. url
// returns the address of the table sorted by c in the given order.
func (c *column) buildHeader(by string, desc bool, url func(order string) string) columnHeader {
	h := columnHeader{Title: c.title, AlignRight: c.alignRight, HideOnNarrow: c.hideOnNarrow, Sort: "none"}
	next := c.descByDefault
	if c.name == by {
		next = !desc
		h.Sort = "ascending"
		if desc {
			h.Sort = "descending"
		}
	}
	h.URL = url(orderName(next))
	return h
}

func orderName(desc bool) string {
	if desc {
		return "desc"
	}
	return "asc"
}
