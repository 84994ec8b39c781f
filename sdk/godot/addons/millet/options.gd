class_name MilletOptions
extends RefCounted
## Settings of a [MilletClient]. Times are in seconds.

## The user's token. Without one, and without a source of tokens, log in by an open method.
var token := ""
## Returns a token or a [MilletError], and may await. It is asked again before the token expires.
var token_source: Callable
## Logs in with the kit's refresh tokens when there is neither a session to resume nor a token.
var relogin: MilletRefreshTokens
## The game's version. A gateway that wants a later one ends the client with [code]old_client[/code].
var version := ""
## A result of [method MilletClient.save_session], to resume. If it is stale, it is ignored.
var saved_session := ""
## The limit for connecting, for a request, and for the source of tokens.
var timeout := 30.0
## When an answer is overdue and a ping is sent, which gets twice as long.
var patience := 2.0
## How long other confirmed pushes wait for the handlers of one.
var handler_timeout := 30.0
## Whether requests to [code]once[/code] and [code]idempotent[/code] methods are retried.
var repeat := true
## Lets gateways compress what they send.
var compression := false
## For [code]wss://[/code] with a certificate authority of your own.
var tls: TLSOptions
## Returns a new [MilletTransport] for each connection, in place of the addon's.
var transport: Callable
