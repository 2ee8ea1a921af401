using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Extenders;

/// <summary>Calls all configured extenders in order.</summary>
/// <param name="ignored">Called with the error when a failing extender is skipped.</param>
internal sealed class ExtenderSet(IReadOnlyList<Extender> extenders, Action<string> ignored) : IDisposable
{
    /// <exception cref="ExtenderException">An extender that is not ignorable failed.</exception>
    public async Task FilterAsync(PodInfo pod, Candidates candidates, CancellationToken stopping)
    {
        foreach (Extender extender in extenders.Where(e => e.Settings.FilterVerb.Length > 0 && e.IsFor(pod)))
        {
            if (candidates.Fitting.Count > 0)
            {
                await TryAsync(extender.Settings.IsIgnorable, () => extender.FilterAsync(pod, candidates, stopping));
            }
        }
    }

    /// <returns>The scores by node name; null if no extender was asked to score.</returns>
    public async Task<IReadOnlyDictionary<string, long>?> PrioritizeAsync(PodInfo pod, IReadOnlyList<NodeInfo> nodes,
        CancellationToken stopping)
    {
        Dictionary<string, long>? points = null;
        foreach (Extender extender in extenders.Where(e => e.Settings.PrioritizeVerb.Length > 0 && nodes.Count > 1 && e.IsFor(pod)))
        {
            // Scores are only preferences, so a failed prioritize call never fails the pod.
            Dictionary<string, long> sum = points ??= new(StringComparer.Ordinal);
            await TryAsync(isIgnorable: true, () => extender.PrioritizeAsync(pod, nodes, sum, stopping));
        }

        return points;
    }

    /// <returns>False when no extender binds this pod.</returns>
    public async Task<bool> BindAsync(PodInfo pod, string node, CancellationToken stopping)
    {
        foreach (Extender extender in extenders.Where(e => e.Settings.BindVerb.Length > 0 && e.IsFor(pod)))
        {
            if (await TryAsync(extender.Settings.IsIgnorable, () => extender.BindAsync(pod, node, stopping)))
            {
                return true;
            }
        }

        return false;
    }

    public void Dispose()
    {
        foreach (Extender extender in extenders)
        {
            extender.Dispose();
        }
    }

    private async Task<bool> TryAsync(bool isIgnorable, Func<Task> ask)
    {
        try
        {
            await ask();
            return true;
        }
        catch (ExtenderException e) when (isIgnorable)
        {
            ignored(e.Message);
            return false;
        }
    }
}
