package browsertest

import (
	"context"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// Step is an action to run in a tab.
type Step = chromedp.Action[chromedp.Void]

// Press sends key presses to the focused element.
func Press(keys string) Step { return chromedp.KeyEvent(keys) }

// Click clicks the first element that matches selector.
func Click(selector string) Step { return chromedp.Click(chromedp.CSS(selector)) }

// Fill types text into the field that matches selector.
func Fill(selector, text string) Step { return chromedp.SendKeys(chromedp.CSS(selector), text) }

// commandStep wraps a DevTools protocol command as a Step.
func commandStep[P, R any](c cdp.Command[P, R], params P) Step {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, c, params)
		return err
	})
}

// ColorScheme emulates the "light" or "dark" color scheme, with CSS transitions off.
func ColorScheme(name string) Step {
	return commandStep(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}, {Name: "prefers-reduced-motion", Value: "reduce"}},
	})
}

// WithoutScripts disables JavaScript.
func WithoutScripts() Step {
	return commandStep(emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
}

// Freeze hides the page and suspends its timers and event handlers, as a browser does with a background tab.
func Freeze() Step {
	return commandStep(page.SetWebLifecycleState, page.SetWebLifecycleStateParams{State: "frozen"})
}

// Resume undoes Freeze, except that the page stays hidden.
func Resume() Step {
	return commandStep(page.SetWebLifecycleState, page.SetWebLifecycleStateParams{State: "active"})
}

// MoveMouse moves the pointer to a position in the viewport.
func MoveMouse(x, y float64) Step {
	return commandStep(input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: "mouseMoved", X: x, Y: y})
}

// Touch puts a finger on a position in the viewport.
func Touch(x, y float64) Step {
	return commandStep(input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: "touchStart", TouchPoints: []*input.TouchPoint{{X: x, Y: y}}})
}
