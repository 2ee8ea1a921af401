using Kapell.Base;
using Kapell.Consul.Cluster;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Agents;

internal sealed record LocalService(Service Service, string Token, bool IsConfigured, bool IsSidecar = false) : Confidential;

/// <param name="Since">When the check was last updated by its owner (a TTL check), or last changed its status (any other).</param>
/// <param name="CriticalSince">When the check turned critical; null while it is not.</param>
internal sealed record LocalCheck(
    CheckDefinition Definition, string Token, bool IsConfigured, string Status, string Output, DateTimeOffset Since,
    DateTimeOffset? CriticalSince) : Confidential;

/// <summary>
/// The services and checks of this agent. They are the truth about its node: the catalog is repaired from them. Those that came over HTTP
/// are on disk before their call returns. Thread-safe.
/// </summary>
internal sealed class LocalState
{
    private const int EntriesMax = 20_000;
    private const int SyncedOutputsMax = 4 << 20; // A server takes 32 MiB in one call, and JSON may need six bytes for a character.
    private const int TitleMax = 1024; // for the words that a probe puts before its output
    private static readonly TimeSpan DeregisterAfterMin = TimeSpan.FromMinutes(1);
    private readonly Lock _lock = new(); // guards all fields that change
    private readonly string _node;
    private readonly RegistrationFile _file;
    private readonly TimeProvider _time;
    private readonly (DateTimeOffset Date, long Timestamp) _start;
    private readonly Dictionary<(bool IsService, string ID), string> _dirty = []; // with the token, for a removal
    private readonly Dictionary<string, LocalService> _services = [];
    private readonly Dictionary<string, LocalCheck> _checks = [];
    private readonly Dictionary<string, HashSet<string>> _checksByService = [];
    private RegistrationChange _undo = new([], []); // the former values of what the running change has set
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <exception cref="InvalidDataException">The file of registrations cannot be read.</exception>
    public LocalState(string folder, string node, TimeProvider time)
    {
        (_file, _node, _time) = (new RegistrationFile(folder), node, time);
        _start = (time.GetUtcNow(), time.GetTimestamp());
        List<RegistrationChange> saved = _file.Read();
        saved.ForEach(Apply);
        IsNew = saved.Count == 0;

        // Only a TTL check's last result still holds, until its time is over.
        foreach (LocalCheck check in Checks)
        {
            LocalCheck kept = check with { CriticalSince = check.CriticalSince is null ? null : Now };
            _checks[check.Definition.ID] = check.Definition.Type == "ttl" ? kept : Fresh(check.Definition, check.Token, check.IsConfigured);
        }

        ExpireTtls();
    }

    /// <summary>True at the first start on this data folder.</summary>
    public bool IsNew { get; }

    public CheckSettings Settings { get; init; } = CheckSettings.Default;

    /// <summary>The date of the start plus the monotonic time since, so that setting the date fails no check.</summary>
    private DateTimeOffset Now => _start.Date + _time.GetElapsedTime(_start.Timestamp);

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
            RemoveChecks(ChecksOf(registration.Service!.ID).Except(registration.Checks.Select(static d => d.ID)));
        }

        Add(registration, isConfigured: false);
    });

    /// <summary>Replaces what the configuration defines.</summary>
    /// <returns>The reason why the change is not on disk; else null. It acts all the same, because each start repeats it.</returns>
    public string? Configure(Registration[] registrations)
    {
        lock (_lock)
        {
            try
            {
                Change(() => ReplaceConfigured(registrations));
                return null;
            }
            catch (ConsulException e) when (!_file.CanAppend)
            {
                Change(() => ReplaceConfigured(registrations), isSaved: false);
                return e.Message;
            }
        }
    }

    public void RemoveService(string id) => Change(() => Remove(id));

    public void RemoveCheck(string id) => Change(() => RemoveChecks([id]));

    /// <summary>Records a check's result. A new output alone reaches the catalog with the next whole synchronization.</summary>
    /// <param name="definition">The definition that was run. A result is dropped if the check has been replaced since.</param>
    public void Report(CheckDefinition definition, string status, string output)
    {
        int most = Settings.OutputMaxOf(definition) + (definition.Type is "ttl" or "script" ? 0 : TitleMax);
        output = Settings.DiscardsOutput ? "" : Cut(output, most);

        lock (_lock)
        {
            if (_checks.GetValueOrDefault(definition.ID) is { } old && ReferenceEquals(old.Definition, definition))
            {
                if (definition.Type != "ttl" && status == old.Status && output == old.Output)
                {
                    return;
                }

                DateTimeOffset now = Now;
                _checks[definition.ID] = old with
                {
                    Status = status,
                    Output = output,
                    Since = now,
                    CriticalSince = status == Tables.Check.Critical ? old.CriticalSince ?? now : null,
                };
                if (status != old.Status || (Settings.SyncsOutput && output != old.Output))
                {
                    Touch(isService: false, definition.ID, old.Token);
                }
            }
        }
    }

    /// <summary>Records what the owner of a TTL check says. It is saved, so that a crash neither undoes it nor shortens its time.</summary>
    public void Update(CheckDefinition definition, string status, string output)
    {
        lock (_lock)
        {
            bool isNew = Check(definition.ID)?.Status != status;
            Report(definition, status, output);
            try
            {
                Change(() => SetCheck(definition.ID, Check(definition.ID)), isSynced: isNew);
            }
            catch (ConsulException) when (!isNew)
            {
                // A full disk must not fail a healthy service. The worst outcome is an early expiry after a crash.
            }
        }
    }

    /// <summary>Fails the TTL checks whose time is over.</summary>
    public void ExpireTtls()
    {
        lock (_lock)
        {
            DateTimeOffset now = Now;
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
            && Now - c.CriticalSince is { } critical && critical > c.Definition.DeregisterAfter
            && critical > DeregisterAfterMin)
        .Select(static c => c.Definition.ServiceID).Distinct()];

    /// <summary>Returns what the catalog must get: the changes since the last call, or everything.</summary>
    /// <param name="defaultToken">The token for registrations without one.</param>
    /// <param name="configuredToken">The token for the configuration's registrations without one.</param>
    public Sync TakeChanges(Node node, string agentToken, string defaultToken, string configuredToken, bool isWhole) => Locked(() =>
    {
        string Or(string token, bool isConfigured) => (token, isConfigured) switch
        {
            ("", true) => configuredToken,
            ("", false) => defaultToken,
            _ => token,
        };
        IEnumerable<string> Dirty(bool isService) => _dirty.Keys.Where(key => key.IsService == isService).Select(static key => key.ID);
        IEnumerable<LocalService> services = isWhole ? _services.Values : Dirty(isService: true).Select(Service).OfType<LocalService>();
        IEnumerable<LocalCheck> checks = isWhole ? _checks.Values : Dirty(isService: false).Select(Check).OfType<LocalCheck>();
        int share = checks.Sum(static c => (long)c.Output.Length) > SyncedOutputsMax ? SyncedOutputsMax / checks.Count() : int.MaxValue;
        Sync sync = new(node, agentToken, isWhole,
            [.. services.Select(s => new SyncedService(s.Service, Or(s.Token, s.IsConfigured)))],
            [.. checks.Select(c => new SyncedCheck(Shown(c) with { Output = Cut(c.Output, share) }, Or(c.Token, c.IsConfigured)))],
            [.. _dirty.Where(d => !(d.Key.IsService ? _services.ContainsKey(d.Key.ID) : _checks.ContainsKey(d.Key.ID)))
                .Select(d => new Removal(d.Key.IsService, d.Key.ID, Or(d.Value, isConfigured: false)))]);
        _dirty.Clear();
        return sync;
    });

    /// <summary>Keeps the removals of a failed synchronization, with their tokens, for the next one.</summary>
    public void Retry(Sync sync) => Locked(() => sync.Removals.Count(r => _dirty.TryAdd((r.IsService, r.ID), r.Token)));

    /// <summary>Merges the journal into the whole file, which is all that an older program reads.</summary>
    public void Save() => Change(() => _file.Rewrite(Services, Checks));

    private static string Cut(string output, int most) =>
        output.Length <= most ? output : output[..(char.IsHighSurrogate(output[most - 1]) ? most - 1 : most)];

    private T Locked<T>(Func<T> read)
    {
        lock (_lock)
        {
            return read();
        }
    }

    /// <summary>Applies a change and saves it. If either fails, nothing has changed.</summary>
    private void Change(Action change, bool isSynced = true, bool isSaved = true)
    {
        lock (_lock)
        {
            RegistrationChange undo = _undo = new([], []);
            try
            {
                if (!isSaved)
                {
                    change();
                    return;
                }

                // The whole file gets no change that the journal lacks, so a crash between their writes mixes no states.
                if (!_file.CanAppend)
                {
                    _file.Rewrite(Services, Checks);
                }

                change();
                RegistrationChange made = new(
                    undo.Services.Keys.ToDictionary(static id => id, Service), undo.Checks.Keys.ToDictionary(static id => id, Check));
                _file.Append(made, isSynced);
            }
            catch (Exception e) when (e is ConsulException or IOException or UnauthorizedAccessException)
            {
                _undo = new([], []);
                Apply(undo);
                throw e as ConsulException ?? new ConsulException($"the agent's registrations cannot be saved: {e.Message}");
            }
        }
    }

    private void ReplaceConfigured(Registration[] registrations)
    {
        IEnumerable<string> wanted = registrations.SelectMany(static r => r.Checks).Select(static d => d.ID);
        RemoveChecks(_checks.Where(static c => c.Value.IsConfigured).Select(static c => c.Key).Except(wanted));
        Array.ForEach([.. _services.Values.Where(s => s.IsConfigured && registrations.All(r => r.Service?.ID != s.Service.ID))],
            s => Remove(s.Service.ID));
        Array.ForEach(registrations, registration => Add(registration, isConfigured: true));
    }

    private void Apply(RegistrationChange change)
    {
        foreach ((string id, LocalService? service) in change.Services)
        {
            SetService(id, service);
        }

        foreach ((string id, LocalCheck? check) in change.Checks)
        {
            SetCheck(id, check);
        }
    }

    /// <param name="service">Null removes the service.</param>
    private void SetService(string id, LocalService? service)
    {
        _services.Remove(id, out LocalService? old);
        _undo.Services.TryAdd(id, old);
        if (service is not null)
        {
            _services.Add(id, service);
        }
    }

    /// <param name="check">Null removes the check.</param>
    private void SetCheck(string id, LocalCheck? check)
    {
        if (_checks.Remove(id, out LocalCheck? old))
        {
            HashSet<string> siblings = _checksByService[old.Definition.ServiceID];
            Base.Check.That(siblings.Remove(id));
            if (siblings.Count == 0)
            {
                _checksByService.Remove(old.Definition.ServiceID);
            }
        }

        _undo.Checks.TryAdd(id, old);
        if (check is not null)
        {
            _checks.Add(id, check);
            _checksByService.TryAdd(check.Definition.ServiceID, []);
            _checksByService[check.Definition.ServiceID].Add(id);
        }
    }

    private HashSet<string> ChecksOf(string service) => _checksByService.GetValueOrDefault(service) ?? [];

    private LocalCheck Fresh(CheckDefinition definition, string token, bool isConfigured) =>
        new(definition, token, isConfigured, definition.Status, "",
        Now, definition.Status == Tables.Check.Critical ? Now : null);

    private void Add(Registration registration, bool isConfigured)
    {
        if (registration.Service is { } service)
        {
            SetService(service.ID, new LocalService(service, registration.Token, isConfigured, registration.IsSidecar));
            Touch(isService: true, service.ID, registration.Token);
        }

        foreach (CheckDefinition definition in registration.Checks)
        {
            if (definition.ServiceID.Length > 0 && !_services.ContainsKey(definition.ServiceID))
            {
                throw new ConsulException($"ServiceID {GoQuote.Of(definition.ServiceID)} does not exist");
            }

            if (definition.ID == Tables.Check.Alive)
            {
                throw new ConsulException($"The check ID {definition.ID} is the agent's own");
            }

            // A check that is registered again keeps its result, or every deployment would take its service out for a moment.
            SetCheck(definition.ID, Check(definition.ID) is { } old && old.Definition.Type == definition.Type
                ? old with { Definition = definition, Token = registration.Token, IsConfigured = isConfigured }
                : Fresh(definition, registration.Token, isConfigured));
            Touch(isService: false, definition.ID, registration.Token);
        }

        if (_services.Count + _checks.Count > EntriesMax)
        {
            throw new ConsulException($"an agent keeps at most {EntriesMax} services and checks", 429);
        }
    }

    private void Remove(string id)
    {
        if (Service(id) is { } old)
        {
            SetService(id, null);
            RemoveChecks(ChecksOf(id));
            Touch(isService: true, id, old.Token);
            if (Service(id + ServiceProxy.SidecarSuffix) is { IsSidecar: true } sidecar)
            {
                Remove(sidecar.Service.ID);
            }
        }
    }

    private void RemoveChecks(IEnumerable<string> ids)
    {
        foreach (LocalCheck check in ids.Select(Check).OfType<LocalCheck>().ToArray())
        {
            SetCheck(check.Definition.ID, null);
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
