using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Comparison;

namespace Kapell.Sim.World;

/// <summary>Runs the product's member comparison from one member, with direct calls in place of the peer port.</summary>
internal sealed class SimComparison(Simulation sim, MemberProcess self) : IComparedMembers
{
    public ulong Self => (ulong)self.Number;

    public int Count => self.Replica.Applier.Members.All.Count;

    /// <summary>
    /// Compares from each running member. None may find a difference, even if members lag or have not freed compacted records yet.
    /// </summary>
    public static void Run(Simulation sim)
    {
        foreach (MemberProcess process in sim.Running.ToArray())
        {
            MemberComparison comparison = new(new SimComparison(sim, process));
            for (ByteString? next = ByteString.Empty; next is not null;)
            {
                // Completes at once: nothing here waits.
                PieceOutcome outcome = comparison.PieceAsync(next, CancellationToken.None).GetAwaiter().GetResult();
                if (outcome.Difference is { } difference)
                {
                    throw sim.Fail($"as {process.Number} sees it, {difference}");
                }

                next = outcome.Next;
            }
        }
    }

    public CompareAnswer Own(CompareRequest request) => StoreAnswers.Answer(self.Store, request);

    public Task<IReadOnlyDictionary<ulong, CompareAnswer>> OthersAsync(CompareRequest request, CancellationToken cancellation) =>
        Task.FromResult<IReadOnlyDictionary<ulong, CompareAnswer>>(sim.Running.Where(p => p != self)
            .ToDictionary(static p => (ulong)p.Number, p => StoreAnswers.Answer(p.Store, request)));
}
