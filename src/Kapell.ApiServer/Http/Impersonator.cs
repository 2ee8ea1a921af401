namespace Kapell.ApiServer.Http;

/// <summary>The authenticated caller of a request that runs as another user. The audit policy and its records go by this caller.</summary>
internal sealed record Impersonator(UserInfo User);
