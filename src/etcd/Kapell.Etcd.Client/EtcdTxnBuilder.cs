namespace Kapell.Etcd.Client;

/// <summary>
/// A transaction under construction, begun with <see cref="EtcdClientExtensions.If"/>. Each method returns a new builder, and nothing is
/// sent before <see cref="CommitAsync"/>.
/// </summary>
public sealed class EtcdTxnBuilder
{
    private readonly IEtcdClient _client;
    private readonly EtcdTxn _txn;

    internal EtcdTxnBuilder(IEtcdClient client, EtcdTxn txn) => (_client, _txn) = (client, txn);

    /// <summary>Adds operations that run if all conditions hold.</summary>
    public EtcdTxnBuilder Then(params IEnumerable<EtcdOp> operations)
    {
        ArgumentNullException.ThrowIfNull(operations);
        return new(_client, _txn with { Success = [.. _txn.Success, .. operations] });
    }

    /// <summary>Adds operations that run if a condition does not hold.</summary>
    public EtcdTxnBuilder Else(params IEnumerable<EtcdOp> operations)
    {
        ArgumentNullException.ThrowIfNull(operations);
        return new(_client, _txn with { Failure = [.. _txn.Failure, .. operations] });
    }

    /// <summary>Runs the transaction atomically. <see cref="EtcdTxnResult.Succeeded"/> says which branch ran.</summary>
    /// <exception cref="EtcdException">The store refused the transaction or could not be reached.</exception>
    public Task<EtcdTxnResult> CommitAsync(CancellationToken cancellation = default) => _client.TxnAsync(_txn, cancellation);
}
