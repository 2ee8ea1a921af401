using Kapell.Autoscaler.Groups;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Autoscaler.ScaleDown;

/// <summary>Runs node removals in the background of the scaling loop.</summary>
/// <param name="ended">Called with the node's name and the result when a removal finishes.</param>
internal sealed class Removals(NodeRemover remover, RemovalSettings settings, TimeProvider time, Action<string, string> ended)
{
    private readonly Lock _gate = new(); // guards the fields below
    private readonly Dictionary<string, (Task Work, bool Drains)> _going = new(StringComparer.Ordinal);
    private DateTimeOffset _notBefore = DateTimeOffset.MinValue;

    /// <summary>Starts removing a node. Returns false if a parallelism limit or the delay after a removal prevents it.</summary>
    public bool Begin(UnneededNode node, DateTimeOffset now, CancellationToken stopping)
    {
        bool drains = node.Moving.Count > 0;
        lock (_gate)
        {
            if (now < _notBefore || _going.ContainsKey(node.Node.Name) || _going.Count >= settings.NodesMax
                || (drains && _going.Values.Count(static g => g.Drains) >= settings.DrainsMax))
            {
                return false;
            }

            _going.Add(node.Node.Name, (Task.Run(() => RemoveAsync(node, stopping), CancellationToken.None), drains));
            return true;
        }
    }

    /// <summary>Removes the ToBeDeleted taints that an interrupted run left behind, so that those nodes are schedulable again.</summary>
    public async Task TakeBackAsync(IEnumerable<KubeObject> nodes, CancellationToken stopping)
    {
        foreach (KubeObject node in nodes.Where(static n => NodeTaints.Has(n, NodeTaints.ToBeDeleted)))
        {
            await remover.UntaintAsync(node.Key, NodeTaints.ToBeDeleted, stopping);
        }
    }

    public Task MarkAsync(KubeObject node, bool isCandidate, CancellationToken stopping) => isCandidate
        ? remover.TaintAsync(node.Key, NodeTaints.Candidate, "PreferNoSchedule", stopping)
        : remover.UntaintAsync(node.Key, NodeTaints.Candidate, stopping);

    public Task EndAsync()
    {
        lock (_gate)
        {
            return Task.WhenAll(_going.Values.Select(static g => g.Work));
        }
    }

    private async Task RemoveAsync(UnneededNode node, CancellationToken stopping)
    {
        string? why = "the autoscaler was stopped";
        try
        {
            why = await remover.RemoveAsync(node, stopping);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The autoscaler is stopping. The next leader removes the taint and evaluates the node again.
        }
        catch (Exception e)
        {
            why = e.Message; // one failed removal must not stop the others
        }
        finally
        {
            lock (_gate)
            {
                _going.Remove(node.Node.Name);
                _notBefore = time.GetSteadyNow() + (why is null ? settings.DelayAfterDelete : settings.DelayAfterFailure);
            }
        }

        ended(node.Node.Name, why ?? "gone");
    }
}
