//go:build !maclogic

package child

const macLogic = false
