using System.Text;
using Kapell.Etcd.Client;

// Writes a key, reads it back, and receives its event through a watch.
// dotnet run -- http://127.0.0.1:2379
await using EtcdClient client = new(new EtcdClientOptions { Endpoints = [args.FirstOrDefault() ?? "http://127.0.0.1:2379"] }, TimeProvider.System);
byte[] key = Encoding.UTF8.GetBytes("greeting");
using CancellationTokenSource late = new(TimeSpan.FromSeconds(20));

EtcdTxnResult written = await client.TxnAsync(new EtcdTxn([], [new EtcdPut(key, Encoding.UTF8.GetBytes("hello"))], []), late.Token);
EtcdRangeResult read = await client.RangeAsync(new EtcdRange(key), late.Token);
Console.WriteLine($"read {Encoding.UTF8.GetString(read.Entries[0].Value.Span)} at revision {read.Revision}");

await using IEtcdWatch watch = client.Watch(key, written.Revision, progressNotify: false);
await foreach (EtcdWatchBatch batch in watch.ReadAllAsync(late.Token))
{
    Console.WriteLine($"watched {Encoding.UTF8.GetString(batch.Events[0].Entry.Key.Span)} at revision {batch.Revision}");
    break;
}
