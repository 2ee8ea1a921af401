namespace Kapell.Network.Routes;

/// <summary>A line for <c>bridge -batch</c> or <c>ip -batch</c>.</summary>
/// <param name="ForBridge">True for <c>bridge</c>, false for <c>ip</c>.</param>
/// <param name="Line">The command, without the program's name.</param>
/// <param name="Node">The node whose pods need the entry; empty for the removal of a stale entry.</param>
internal sealed record TunnelCommand(bool ForBridge, string Line, string Node);
