using Kapell.Traffic.Annotations;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Divides a rule's requests between its own backend and that of a canary.</summary>
internal sealed class CanarySplit(Canary rule, IngressBackend backend)
{
    private ulong _turn;

    public IngressBackend Backend => backend;

    public bool HasPattern => rule.HeaderPattern is not null;

    /// <summary>True if the canary gets the request. A session stays where it began, and a canary without pods gets nothing.</summary>
    /// <param name="edition">See <see cref="PathRule.Next"/>.</param>
    public bool Takes(HttpRequest request, IngressBackend main, ulong edition)
    {
        StickyCookie? sticky = main.Tuning.Sticky;
        if (backend.Endpoints.Count == 0 || sticky?.Find(request, main.Endpoints) >= 0)
        {
            return false;
        }

        if (sticky?.Find(request, backend.Endpoints) >= 0)
        {
            return true;
        }

        return rule.IsAskedFor(request)
            ?? PathRule.Spread(edition + Interlocked.Increment(ref _turn), (ulong)rule.WeightTotal) < rule.Weight;
    }
}
