package child

// With hidepid, /proc does not list the children of a process that it hides. This process adopts them
// when their parent has exited, but that can take long, or the parent may be another user's. So it also
// looks for them in a scan of all processes. That is slow on a large host, and must delay no signal to a
// process that is known.

// noteIfHiddenLocked has endSignal sent to the children of pid later, if the walk cannot find them.
func (p *processTree) noteIfHiddenLocked(pid int) {
	if !isHidden(pid) || !procUsable() {
		return
	}
	if p.hidden = append(p.hidden, pid); !p.scanning {
		p.scanning = true
		go p.scanBelowHidden()
	}
}

// scanBelowHidden signals the children of the hidden processes, and returns when none is left to look at.
func (p *processTree) scanBelowHidden() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.hidden) > 0 {
		parents := p.hidden
		p.hidden = nil
		p.mu.Unlock()
		scanned := scanAllProcesses()
		p.mu.Lock()
		for _, parent := range parents {
			p.signalSubtreesLocked(newChildLister(), scanned(parent), true)
		}
		p.signalOrphansLocked() // a parent may have exited meanwhile
	}
	p.scanning = false
}
