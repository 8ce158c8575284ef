package scheduler

// A pass tries most bands once, in the tier of their class. lend.go and guests.go add a second
// attempt in another tier.

// classTiers sets the fields of n that control a job's second attempt in a pass.
func (s *Scheduler) classTiers(n *needs, yields, noWait bool) {
	switch {
	case s.Lend && yields && n.role == ordinary:
		n.second = tierLent
	case s.MembersFirst && n.role == background && n.only.isMember():
		n.second, n.evicts = tierMember, n.job == 0 && !noWait
	}
}

// precedenceIn recomputes the precedence of a candidate from tier was. A second attempt stays in
// its tier.
func (s *Scheduler) precedenceIn(was tier, c *class, b *band) (precedence, *lane) {
	p, l := s.precedenceOf(c, b)
	if was == tierLent || was == tierMember {
		p.tier = was
	}
	return p, l
}

// chooseIn returns the devices that the lane's first job starts on or claims under its tier's
// rules, or nil.
func (s *Scheduler) chooseIn(turn precedence, c *class, b *band, l *lane, claims bool) []int {
	switch turn.tier {
	case tierLent:
		slots := s.chooseLent(c, b, turn.head)
		s.lending = slots != nil
		return slots
	case tierMember:
		return s.chooseAsMember(c, b, l, turn.head, claims)
	case tierAwaiting:
		return s.chooseIdle(c, turn.head)
	}
	return s.chooseOrClaim(c, b, l, turn.head, claims)
}
