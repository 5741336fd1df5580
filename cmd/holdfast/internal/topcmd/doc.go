// Package topcmd has the command top, a full-screen view of what status and ls print.
package topcmd
