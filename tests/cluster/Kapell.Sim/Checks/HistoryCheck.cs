namespace Kapell.Sim.Checks;

/// <summary>
/// Checks the clients' responses against the cluster's history. Every acknowledged write must be at its revision, revisions must respect
/// real-time order, reads must match their revision, and each key's history must be linearizable without using revisions.
/// </summary>
/// <param name="operations">All client operations.</param>
/// <param name="first">The first revision of the history; none of its keys existed before.</param>
/// <param name="last">The last revision of the history.</param>
/// <param name="changesOf">Returns the changes of a revision, in order.</param>
/// <param name="fail">Creates the exception that ends the run.</param>
internal sealed class HistoryCheck(
    IReadOnlyList<Operation> operations, long first, long last, Func<long, IReadOnlyList<Change>> changesOf, Func<string, Exception> fail)
{
    /// <summary>The number of key histories for which the linearizability search hit its step limit.</summary>
    public int Undecided { get; private set; }

    public void Run()
    {
        CheckOrder();
        Dictionary<string, List<(long Revision, string? Value)>> keys = Timeline();
        foreach (Operation operation in operations.Where(static o => o.State is OperationState.Done))
        {
            CheckAgainst(keys, operation);
        }

        foreach (string key in operations.Where(static o => o.Key.Length > 0).SelectMany(KeysOf).Distinct().Order(StringComparer.Ordinal))
        {
            CheckKey(key);
        }
    }

    private static IEnumerable<string> KeysOf(Operation operation) =>
        operation.OtherKey is null ? [operation.Key] : [operation.Key, operation.OtherKey];

    private void CheckKey(string key)
    {
        // Skip keys with a lease: expiry deletes them without a client operation, and a separate check covers them.
        Operation[] own = [.. operations.Where(o => KeysOf(o).Contains(key) && o.Kind < OperationKind.Grant)];
        bool? linear = operations.Any(o => o.Kind == OperationKind.PutWithLease && o.Key == key) ? true : Linearizability.Check(own, key);
        if (linear is null)
        {
            Undecided++;
        }
        else if (linear is false)
        {
            throw fail($"the history of {key} is not linearizable:\n  {string.Join("\n  ", own.AsEnumerable())}");
        }
    }

    /// <summary>Checks that no response has a lower revision than any response received before its request was sent.</summary>
    private void CheckOrder()
    {
        long told = 0;
        Queue<Operation> ended = new(
            operations.Where(static o => o.State is OperationState.Done && o.Revision > 0).OrderBy(static o => o.Ended));
        foreach (Operation operation in operations.Where(static o => o.State is OperationState.Done && o.Revision > 0)
            .OrderBy(static o => o.Begun))
        {
            while (ended.TryPeek(out Operation? before) && before.Ended < operation.Begun)
            {
                told = Math.Max(told, ended.Dequeue().Revision);
            }

            if (operation.Revision < told)
            {
                throw fail($"stale: revision {told} had been told before this began: {operation}");
            }
        }
    }

    private Dictionary<string, List<(long Revision, string? Value)>> Timeline()
    {
        Dictionary<string, List<(long Revision, string? Value)>> keys = new(StringComparer.Ordinal);
        for (long revision = first; revision <= last; revision++)
        {
            foreach (Change change in changesOf(revision))
            {
                if (!keys.TryGetValue(change.Key, out List<(long Revision, string? Value)>? line))
                {
                    keys[change.Key] = line = [];
                }

                line.Add((revision, change.Value));
            }
        }

        return keys;
    }

    private void CheckAgainst(Dictionary<string, List<(long Revision, string? Value)>> keys, Operation operation)
    {
        bool writes = operation.Kind is OperationKind.Put or OperationKind.PutWithLease or OperationKind.PutTwo
            || (operation.Kind == OperationKind.Replace && operation.Succeeded);
        bool deletes = operation is { Kind: OperationKind.Delete, Succeeded: true };
        if (deletes && !changesOf(operation.Revision).Contains(new Change(operation.Revision, operation.Key, null)))
        {
            throw fail($"an acknowledged deletion is not there: {operation}");
        }

        if (writes && !changesOf(operation.Revision).Contains(new Change(operation.Revision, operation.Key, operation.Value)))
        {
            throw fail($"an acknowledged write is not there: {operation}");
        }

        if (operation.Kind == OperationKind.Get || (operation.Kind == OperationKind.Replace && !operation.Succeeded))
        {
            string? then = keys.TryGetValue(operation.Key, out List<(long Revision, string? Value)>? line)
                ? line.LastOrDefault(c => c.Revision <= operation.Revision).Value : null;
            if (then != operation.Found)
            {
                throw fail($"at revision {operation.Revision} the value was {then ?? "none"}: {operation}");
            }
        }
    }
}
