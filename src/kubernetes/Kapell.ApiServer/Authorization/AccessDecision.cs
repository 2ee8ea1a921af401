using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Authorization;

/// <summary>An authorizer's decision. Obsolete: use <c>AuthorizationResult</c>.</summary>
[Obsolete($"Use {nameof(AuthorizationResult)}.")]
public readonly record struct AccessDecision(bool Allowed, string Reason)
{
    /// <summary>True for an explicit denial, after which no other authorizer is consulted.</summary>
    public bool Denied { get; init; }

    /// <summary>Creates a decision that allows the request.</summary>
    public static AccessDecision Yes(string reason = "") => new(true, reason);

    /// <summary>Creates a decision that leaves the request to the next authorizer.</summary>
    public static AccessDecision NoOpinion(string reason = "") => new(false, reason);

    /// <summary>Creates an explicit denial.</summary>
    public static AccessDecision No(string reason) => new(false, reason) { Denied = true };
}
