using System.Text.Json;
using System.Text.Json.Serialization;
using Kapell.Base;
using Kapell.Consul.Cluster;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Storage;

namespace Kapell.Consul.Agents;

internal sealed record LocalService(Service Service, string Token, bool IsConfigured) : Confidential;

/// <param name="Since">When the check was last updated by its owner (a TTL check), or last changed its status (any other).</param>
/// <param name="CriticalSince">When the check turned critical; null while it is not.</param>
internal sealed record LocalCheck(
    CheckDefinition Definition, string Token, bool IsConfigured, string Status, string Output, DateTimeOffset Since,
    DateTimeOffset? CriticalSince) : Confidential;

/// <summary>Format 1 of <c>registrations.json</c>.</summary>
internal sealed record SavedRegistrations(int Format, LocalService[] Services, LocalCheck[] Checks);

[JsonSerializable(typeof(SavedRegistrations))]
internal sealed partial class RegistrationJson : JsonSerializerContext;

/// <summary>
/// The services and checks of this agent. They are the truth about its node: the catalog is repaired from them. Those that came over HTTP
/// are on disk before their call returns. Thread-safe.
/// </summary>
internal sealed class LocalState
{
    private const int Format = 1, OutputMax = 4096, EntriesMax = 20_000;
    private static readonly TimeSpan DeregisterAfterMin = TimeSpan.FromMinutes(1);
    private readonly Lock _lock = new(); // guards all fields that change
    private readonly string _node, _path;
    private readonly TimeProvider _time;
    private readonly Dictionary<(bool IsService, string ID), string> _dirty = []; // with the token, for a removal
    private Dictionary<string, LocalService> _services = [];
    private Dictionary<string, LocalCheck> _checks = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <exception cref="InvalidDataException">The file of registrations cannot be read.</exception>
    public LocalState(string folder, string node, TimeProvider time)
    {
        (_path, _node, _time) = (Path.Combine(folder, "registrations.json"), node, time);
        SavedRegistrations saved = File.Exists(_path) ? Read(_path) : new(Format, [], []);
        _services = saved.Services.ToDictionary(static s => s.Service.ID);

        // Only a TTL check's last result still holds, until its time is over.
        _checks = saved.Checks.ToDictionary(static c => c.Definition.ID, c => c.Definition.Type == "ttl"
            ? c with { CriticalSince = c.CriticalSince is null ? null : time.GetUtcNow() } : Fresh(c.Definition, c.Token, c.IsConfigured));
        ExpireTtls();
    }

    /// <summary>Completes at the next change that the catalog must get at once.</summary>
    public Task Changed => Locked(() => _changed.Task);

    public LocalService[] Services => Locked(() => _services.Values.ToArray());

    public LocalCheck[] Checks => Locked(() => _checks.Values.ToArray());

    public LocalService? Service(string id) => Locked(() => _services.GetValueOrDefault(id));

    public LocalCheck? Check(string id) => Locked(() => _checks.GetValueOrDefault(id));

    /// <summary>Returns a check as the catalog and the API show it.</summary>
    public Check Shown(LocalCheck check)
    {
        (CheckDefinition definition, Service? service) = (check.Definition, Service(check.Definition.ServiceID)?.Service);
        return new Check(_node, definition.ID, definition.Name, check.Status, definition.Notes, check.Output, definition.ServiceID,
            service?.Name ?? "",
            service?.Tags ?? [], definition.Type, []);
    }

    /// <param name="replacesChecks">True removes the service's other checks.</param>
    /// <param name="demand">Refuses the caller, with the state locked.</param>
    public void Register(Registration registration, bool replacesChecks, Action demand) => Change(() =>
    {
        demand();
        if (replacesChecks)
        {
            RemoveChecks(c => c.Definition.ServiceID == registration.Service!.ID && registration.Checks.All(d => d.ID != c.Definition.ID));
        }

        Add(registration, isConfigured: false);
    });

    /// <summary>Replaces what the configuration defines.</summary>
    public void Configure(Registration[] registrations) => Change(() =>
    {
        RemoveChecks(c => c.IsConfigured && registrations.SelectMany(static r => r.Checks).All(d => d.ID != c.Definition.ID));
        Array.ForEach([.. _services.Values.Where(s => s.IsConfigured && registrations.All(r => r.Service?.ID != s.Service.ID))],
            s => Remove(s.Service.ID));
        Array.ForEach(registrations, registration => Add(registration, isConfigured: true));
    });

    public void RemoveService(string id) => Change(() => Remove(id));

    public void RemoveCheck(string id) => Change(() => RemoveChecks(c => c.Definition.ID == id));

    /// <summary>Records a check's result. A new output alone reaches the catalog with the next whole synchronization.</summary>
    /// <param name="definition">The definition that was run. A result is dropped if the check has been replaced since.</param>
    public void Report(CheckDefinition definition, string status, string output)
    {
        lock (_lock)
        {
            if (_checks.GetValueOrDefault(definition.ID) is { } old && ReferenceEquals(old.Definition, definition))
            {
                DateTimeOffset now = _time.GetUtcNow();
                _checks[definition.ID] = old with
                {
                    Status = status,
                    Output = output.Length <= OutputMax ? output
                        : output[..(char.IsHighSurrogate(output[OutputMax - 1]) ? OutputMax - 1 : OutputMax)],
                    Since = now,
                    CriticalSince = status == Tables.Check.Critical ? old.CriticalSince ?? now : null,
                };
                if (status != old.Status)
                {
                    Touch(isService: false, definition.ID, old.Token);
                }
            }
        }
    }

    /// <summary>Records what the owner of a TTL check says. A new status is saved, or a crash would bring the former one back.</summary>
    public void Update(CheckDefinition definition, string status, string output)
    {
        lock (_lock)
        {
            bool isNew = Check(definition.ID)?.Status != status;
            Report(definition, status, output);
            if (isNew)
            {
                Save();
            }
        }
    }

    /// <summary>Fails the TTL checks whose time is over.</summary>
    public void ExpireTtls()
    {
        lock (_lock)
        {
            DateTimeOffset now = _time.GetUtcNow();
            foreach (LocalCheck check in _checks.Values.Where(
                c => c.Definition.Type == "ttl" && (now - c.Since).Duration() > c.Definition.Interval
                && !(c.Status == Tables.Check.Critical && c.Output.StartsWith("TTL expired", StringComparison.Ordinal))).ToArray())
            {
                Report(check.Definition, Tables.Check.Critical,
                    "TTL expired" + (check.Output.Length > 0 ? $" (last output before timeout follows): {check.Output}" : ""));
            }
        }
    }

    /// <summary>Returns the services with a check that has been critical for longer than it allows.</summary>
    public string[] Overdue() => [.. Checks.Where(c => c.Definition is { ServiceID.Length: > 0, DeregisterAfter.Ticks: > 0 }
            && _time.GetUtcNow() - c.CriticalSince is { } critical && critical > c.Definition.DeregisterAfter
            && critical > DeregisterAfterMin)
        .Select(static c => c.Definition.ServiceID).Distinct()];

    /// <summary>Returns what the catalog must get: the changes since the last call, or everything.</summary>
    /// <param name="defaultToken">The token for registrations without one.</param>
    public Sync TakeChanges(Node node, string agentToken, string defaultToken, bool isWhole) => Locked(() =>
    {
        string Or(string token) => token.Length > 0 ? token : defaultToken;
        Sync sync = new(node, Or(agentToken), isWhole,
            [.. _services.Values.Where(s => isWhole || _dirty.ContainsKey((true, s.Service.ID)))
                .Select(s => new SyncedService(s.Service, Or(s.Token)))],
            [.. _checks.Values.Where(c => isWhole || _dirty.ContainsKey((false, c.Definition.ID)))
                .Select(c => new SyncedCheck(Shown(c), Or(c.Token)))],
            [.. _dirty.Where(d => !(d.Key.IsService ? _services.ContainsKey(d.Key.ID) : _checks.ContainsKey(d.Key.ID)))
                .Select(d => new Removal(d.Key.IsService, d.Key.ID, Or(d.Value)))]);
        _dirty.Clear();
        return sync;
    });

    /// <summary>Keeps the removals of a failed synchronization, with their tokens, for the next one.</summary>
    public void Retry(Sync sync) => Locked(() => sync.Removals.Count(r => _dirty.TryAdd((r.IsService, r.ID), r.Token)));

    /// <summary>Writes the TTL checks' last results, so that they outlast a restart.</summary>
    public void Save() => Change(static () => { });

    private static SavedRegistrations Read(string path)
    {
        try
        {
            return JsonSerializer.Deserialize(File.ReadAllBytes(path),
                RegistrationJson.Default.SavedRegistrations) is { Format: Format } saved ? saved
                : throw new InvalidDataException($"{path} was written by a newer Kapell; run that version");
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"{path} is damaged ({e.Message}); remove it, and register the services again");
        }
    }

    private T Locked<T>(Func<T> read)
    {
        lock (_lock)
        {
            return read();
        }
    }

    /// <summary>Applies a change and saves it. If either fails, nothing has changed.</summary>
    private void Change(Action change)
    {
        lock (_lock)
        {
            (Dictionary<string, LocalService> services, Dictionary<string, LocalCheck> checks) = (new(_services), new(_checks));
            try
            {
                change();
                DurableFile.Write(_path, JsonSerializer.SerializeToUtf8Bytes(
                    new SavedRegistrations(Format, [.. _services.Values], [.. _checks.Values]),
                    RegistrationJson.Default.SavedRegistrations));
            }
            catch (Exception e) when (e is ConsulException or IOException or UnauthorizedAccessException)
            {
                (_services, _checks) = (services, checks);
                throw e as ConsulException ?? new ConsulException($"the agent's registrations cannot be saved: {e.Message}");
            }
        }
    }

    private LocalCheck Fresh(CheckDefinition definition, string token, bool isConfigured) =>
        new(definition, token, isConfigured, definition.Status, "",
        _time.GetUtcNow(), definition.Status == Tables.Check.Critical ? _time.GetUtcNow() : null);

    private void Add(Registration registration, bool isConfigured)
    {
        if (registration.Service is { } service)
        {
            _services[service.ID] = new LocalService(service, registration.Token, isConfigured);
            Touch(isService: true, service.ID, registration.Token);
        }

        foreach (CheckDefinition definition in registration.Checks)
        {
            string? fault = definition.ServiceID.Length > 0 && !_services.ContainsKey(definition.ServiceID)
                ? $"ServiceID {GoQuote.Of(definition.ServiceID)} does not exist"
                : definition.ID == Tables.Check.Alive ? $"The check ID {definition.ID} is the agent's own" : null;

            // A check that is registered again keeps its result, or every deployment would take its service out for a moment.
            _checks[definition.ID] = fault is not null ? throw new ConsulException(fault)
                : _checks.GetValueOrDefault(definition.ID) is { } old && old.Definition.Type == definition.Type
                ? old with { Definition = definition, Token = registration.Token, IsConfigured = isConfigured }
                : Fresh(definition, registration.Token, isConfigured);
            Touch(isService: false, definition.ID, registration.Token);
        }

        if (_services.Count + _checks.Count > EntriesMax)
        {
            throw new ConsulException($"an agent keeps at most {EntriesMax} services and checks", 429);
        }
    }

    private void Remove(string id)
    {
        if (_services.Remove(id, out LocalService? old))
        {
            RemoveChecks(c => c.Definition.ServiceID == id);
            Touch(isService: true, id, old.Token);
        }
    }

    private void RemoveChecks(Func<LocalCheck, bool> isRemoved)
    {
        foreach (LocalCheck check in _checks.Values.Where(isRemoved).ToArray())
        {
            _checks.Remove(check.Definition.ID);
            Touch(isService: false, check.Definition.ID, check.Token);
        }
    }

    private void Touch(bool isService, string id, string token)
    {
        _dirty[(isService, id)] = token;
        _changed.SetResult();
        _changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
