using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;

namespace Kapell.Sim.Checks;

/// <summary>The simulator's part of an operation: it receives the replica's outcome directly.</summary>
internal sealed partial class Operation : IOutcome<ApplyOutcome>, IOutcome<EtcdError?>
{
    /// <summary>Called once, when the outcome is known.</summary>
    public Action<Operation, EtcdError?, Reply?>? Finish { get; set; }

    public void Set(ApplyOutcome outcome) => End(outcome.Error, outcome.Reply);

    public void Set(EtcdError? outcome) => End(outcome, null);

    private void End(EtcdError? error, Reply? reply)
    {
        Action<Operation, EtcdError?, Reply?>? finish = Finish;
        Finish = null;
        finish?.Invoke(this, error, reply);
    }
}
