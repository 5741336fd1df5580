package statements

func packed() {
	if run(); refused { // want: move the side effect out of the if header
	} else if n++; n > 1 { // want: move the side effect out of the if header
	}
	if s.state = next(); ok { // want: move the side effect out of the if header
	}
	if a, b = 1, 2; ok { // want: move the side effect out of the if header
	}
	switch n -= 2; n { // want: move the side effect out of the switch header
	}
	a, b, c = 1, 2, 3  // want: assign these values in separate statements
	x, y, z := 1, 2, 3 // want: assign these values in separate statements
	_ = a && b || c    // want: parenthesize or name the && inside ||
	_ = a || b && c    // want: parenthesize or name the && inside ||
}

func plain() {
	if n := next(); n > 1 {
	}
	if err = run(); err != nil {
	}
	if n, ok = find(); ok {
	}
	a, b = b, a
	a, b, c = three()
	_ = (a && b) || c
}
