namespace Kapell.Etcd.Server.Peers;

/// <summary>The cluster knows a member that has no log any more. That member may have voted, so it can only join as a new one.</summary>
internal sealed class LostDataException(string message) : IOException(message);
