module holdfast/bench

go 1.26.0

require (
	github.com/prometheus/procfs v0.16.1
	holdfast v0.0.0
)

require golang.org/x/sys v0.50.0 // indirect

replace holdfast => ../
