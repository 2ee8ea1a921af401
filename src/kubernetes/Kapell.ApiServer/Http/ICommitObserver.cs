using Kapell.ApiServer.Registry;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Http;

/// <summary>An admission plugin that acts once an update or a delete is stored, before the client gets its answer.</summary>
internal interface ICommitObserver
{
    /// <summary>Must not throw, because the write has succeeded: failures go into <paramref name="warnings"/>.</summary>
    /// <param name="after">Null if the object was removed.</param>
    Task CommittedAsync(ResourceDefinition resource, IndexedObject before, IndexedObject? after, List<string> warnings);
}
