using Microsoft.AspNetCore.Http;

namespace Kapell.Consul.Http;

/// <summary>What an <see cref="ApiPort"/> does with its requests.</summary>
internal interface IPortRules
{
    /// <summary>Completes a call with its token and origin.</summary>
    /// <exception cref="ConsulException">The caller may not use the port or the route.</exception>
    Call Admit(Call call, HttpContext context);

    /// <summary>Returns the most bytes that a call's body may have, and the setting that says so, if any.</summary>
    ValueTask<(int Bytes, string Setting)> LimitAsync(Call call, CancellationToken cancellation);

    ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation);
}
