using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Plugins.Registration;

namespace Kapell.Kubelet.Plugins;

/// <summary>Discovers plugins: each creates a socket in <c>plugins_registry</c>, on which the kubelet calls GetInfo.</summary>
/// <remarks>Kubernetes: pkg/kubelet/pluginmanager</remarks>
/// <param name="rootDir">The kubelet's root folder.</param>
/// <param name="kinds">The supported plugin types.</param>
/// <param name="failed">Called with the operation and its exception after a failure. The operation is retried.</param>
internal sealed class PluginRegistry(
    string rootDir, IReadOnlyList<IPluginKind> kinds, Func<string, GrpcChannel> connect, TimeProvider time,
    Action<string, Exception> failed)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private readonly Dictionary<string, (IPluginKind Kind, string Name, DateTime Made)> _sockets = new(StringComparer.Ordinal);
    private readonly HashSet<IPluginKind> _changed = [];
    private readonly Dictionary<string, (Task<(IPluginKind Kind, string Name)?> Result, DateTime Made)> _registering = [];

    private string Folder => Path.Combine(rootDir, "plugins_registry");

    public async Task RunAsync(CancellationToken stopping)
    {
        Directory.CreateDirectory(Folder);
        while (true)
        {
            try
            {
                await LookAsync(stopping);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                failed("registering plugins", e);
            }

            foreach (IPluginKind kind in kinds)
            {
                try
                {
                    await kind.SettleAsync(_changed.Remove(kind), stopping);
                }
                catch (Exception e) when (!stopping.IsCancellationRequested)
                {
                    _changed.Add(kind);
                    failed($"announcing plugins of type {kind.Type}", e);
                }
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private async Task LookAsync(CancellationToken stopping)
    {
        Dictionary<string, DateTime> there = Directory.EnumerateFiles(Folder, "*", SearchOption.AllDirectories)
            .Where(static f => f.EndsWith(".sock", StringComparison.Ordinal)).ToDictionary(static f => f, File.GetLastWriteTimeUtc,
                StringComparer.Ordinal);
        foreach ((string socket, (IPluginKind kind, string name, DateTime made)) in _sockets.ToArray())
        {
            if (!there.TryGetValue(socket, out DateTime now) || now != made)
            {
                _sockets.Remove(socket);
                // A new version of a plugin may be there beside the old one, with a socket of its own.
                if (!_sockets.Values.Any(s => s.Kind == kind && s.Name == name))
                {
                    kind.Remove(name);
                    _changed.Add(kind);
                }
            }
        }

        List<Task> begun = [];
        foreach ((string socket, DateTime made) in there.Where(t => !_sockets.ContainsKey(t.Key) && !_registering.ContainsKey(t.Key)))
        {
            _registering[socket] = (RegisterAsync(socket, stopping), made);
            begun.Add(_registering[socket].Result);
        }

        // A plugin that hangs must not delay the others, so a later round takes its result.
        await Task.WhenAll(begun).WaitAsync(LookEvery, time, stopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        foreach (string socket in _registering.Keys.Where(s => _registering[s].Result.IsCompleted).ToArray())
        {
            (Task<(IPluginKind, string)?> result, DateTime made) = _registering[socket];
            _registering.Remove(socket);
            try
            {
                if (await result is (IPluginKind kind, string name))
                {
                    _sockets[socket] = (kind, name, made);
                    _changed.Add(kind);
                }
            }
            catch (RpcException e) when (!stopping.IsCancellationRequested)
            {
                // The plugin may still be starting, or the socket may be left over from a dead one.
                failed("registering " + Path.GetFileName(socket), e);
            }
        }
    }

    private async Task<(IPluginKind Kind, string Name)?> RegisterAsync(string socket, CancellationToken stopping)
    {
        using CancellationTokenSource patience = new(Patience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, patience.Token);
        using GrpcChannel channel = connect(socket);
        Registration.Registration.RegistrationClient plugin = new(channel);
        PluginInfo info = await plugin.GetInfoAsync(new InfoRequest(), cancellationToken: either.Token);
        try
        {
            IPluginKind kind = kinds.FirstOrDefault(k => k.Type == info.Type)
                ?? throw new PluginRefusedException($"this kubelet knows no plugins of type \"{info.Type}\"");
            await kind.AddAsync(info, info.Endpoint.Length > 0 ? PluginPaths.OnHost(rootDir, UnixChannel.PathOf(info.Endpoint)) : socket,
                either.Token);
            await plugin.NotifyRegistrationStatusAsync(new RegistrationStatus { PluginRegistered = true }, cancellationToken: either.Token);
            return (kind, info.Name);
        }
        catch (PluginRefusedException e)
        {
            await plugin.NotifyRegistrationStatusAsync(new RegistrationStatus { Error = e.Message }, cancellationToken: either.Token);
            return null;
        }
    }
}
