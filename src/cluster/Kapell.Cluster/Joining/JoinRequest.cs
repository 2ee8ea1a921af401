namespace Kapell.Cluster.Joining;

/// <summary>The arguments that <c>kapell invite</c> printed: the API server's URL, the bootstrap token and the CA hash.</summary>
/// <param name="AuthorityHash">Empty: any CA that the token signs is trusted.</param>
internal sealed record JoinRequest(Uri Server, string Token, string AuthorityHash)
{
    /// <summary>The TLS server name by which a router finds a hosted cluster; empty if the URL is an API server's.</summary>
    public string ServerName { get; init; } = "";

    /// <summary>The public part of the token.</summary>
    public string TokenId => Token.Split('.')[0];

    public override string ToString() => $"request to join {Server}";
}
