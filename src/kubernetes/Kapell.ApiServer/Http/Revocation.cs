namespace Kapell.ApiServer.Http;

/// <summary>A request feature that an authenticator sets if it can revoke the caller's credentials while the request runs.</summary>
/// <param name="Token">Cancelled on revocation; the pipeline then ends a long-running request.</param>
internal sealed record Revocation(CancellationToken Token);
