namespace Kapell.Cluster.Joining;

/// <summary>The <c>kapell join</c> command for the machine that is to join.</summary>
/// <param name="Token">The bootstrap token, <c>ID.SECRET</c>.</param>
/// <param name="SecretName">The name of the token's Secret in kube-system.</param>
internal sealed record JoinCommandLine(string Server, string Token, string AuthorityHash, string SecretName, DateTimeOffset Expires)
{
    /// <summary>True if the machine joins as a server, false if as a worker node.</summary>
    public bool IsForServer { get; init; }

    /// <summary>The command to type, with the token.</summary>
    public string Reveal() =>
        $"kapell join {Server} --token {Token} --ca-hash {AuthorityHash}{(IsForServer ? " --control-plane" : "")}";

    public override string ToString() => $"invitation to {Server}";
}
