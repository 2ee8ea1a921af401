using System.Collections.Immutable;
using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// Roles and bindings in memory, indexed by subject. A watch updates it through <see cref="Set"/> and <see cref="Remove"/>; readers on any
/// thread see a consistent snapshot.
/// </summary>
internal sealed class RbacIndex
{
    private readonly Lock _writing = new();
    private volatile State _state = State.Empty;

    /// <summary>All ClusterRoles, for aggregation.</summary>
    public IEnumerable<KubeObject> ClusterRoles => _state.ClusterRoles.Values;

    /// <param name="resource">roles, rolebindings, clusterroles or clusterrolebindings.</param>
    public void Set(string resource, KubeObject obj)
    {
        lock (_writing)
        {
            State state = _state;
            _state = resource switch
            {
                "roles" => state with { Rules = state.Rules.SetItem(obj.Key, PolicyRule.ListFrom(obj.Root)) },
                "clusterroles" => state with
                {
                    Rules = state.Rules.SetItem(new ObjectKey("", obj.Name), PolicyRule.ListFrom(obj.Root)),
                    ClusterRoles = state.ClusterRoles.SetItem(obj.Name, obj),
                },
                _ => state.Without(obj.Key).With(Binding.From(obj)),
            };
        }
    }

    public void Remove(string resource, ObjectKey key)
    {
        lock (_writing)
        {
            State state = _state;
            _state = resource switch
            {
                "roles" => state with { Rules = state.Rules.Remove(key) },
                "clusterroles" => state with
                {
                    Rules = state.Rules.Remove(new ObjectKey("", key.Name)), ClusterRoles = state.ClusterRoles.Remove(key.Name),
                },
                _ => state.Without(key),
            };
        }
    }

    /// <summary>
    /// Visits the rules that apply to a user, cluster-wide first, then in the namespace, until the visitor returns true. Bindings to
    /// missing roles are reported in <paramref name="errors"/>.
    /// </summary>
    /// <remarks>Kubernetes: DefaultRuleResolver.VisitRulesFor</remarks>
    /// <returns>The authorization reason, which names the binding of the matching rule; null if no rule matched.</returns>
    public string? Visit(string userName, IReadOnlyList<string> groups, string space, Func<PolicyRule, bool> visit, List<string>? errors)
    {
        State state = _state;
        return VisitScope(state, "", userName, groups, visit, errors)
            ?? (space.Length > 0 ? VisitScope(state, space, userName, groups, visit, errors) : null);
    }

    /// <summary>All rules held by a user in a namespace.</summary>
    public List<PolicyRule> RulesOf(string userName, IReadOnlyList<string> groups, string space, List<string> errors)
    {
        List<PolicyRule> rules = [];
        Visit(userName, groups, space, r =>
        {
            rules.Add(r);
            return false;
        }, errors);
        return rules;
    }

    /// <summary>The rules of the role that a binding names; null if the role does not exist.</summary>
    public IReadOnlyList<PolicyRule>? RulesOfRole(string roleKind, string space, string name) =>
        _state.Rules.GetValueOrDefault(new ObjectKey(roleKind == "ClusterRole" ? "" : space, name));

    public static string MissingRole(string roleKind, string name) =>
        $"{(roleKind == "ClusterRole" ? "clusterrole" : "role")}.rbac.authorization.k8s.io {GoQuote.Of(name)} not found";

    private static string? VisitScope(
        State state, string space, string userName, IReadOnlyList<string> groups, Func<PolicyRule, bool> visit, List<string>? errors)
    {
        if (VisitSubject(state, new Subject(space, "U", userName), visit, errors) is { } own)
        {
            return own;
        }

        for (int i = 0; i < groups.Count; i++)
        {
            if (VisitSubject(state, new Subject(space, "G", groups[i]), visit, errors) is { } group)
            {
                return group;
            }
        }

        return null;
    }

    private static string? VisitSubject(State state, Subject subject, Func<PolicyRule, bool> visit, List<string>? errors)
    {
        if (!state.BySubject.TryGetValue(subject, out ImmutableArray<Grant> grants))
        {
            return null;
        }

        foreach (Grant grant in grants)
        {
            Binding binding = grant.Binding;
            if (!state.Rules.TryGetValue(binding.Role, out List<PolicyRule>? rules))
            {
                errors?.Add(MissingRole(binding.RoleKind, binding.Role.Name));
                continue;
            }

            foreach (PolicyRule rule in rules)
            {
                if (visit(rule))
                {
                    return grant.Reason;
                }
            }
        }

        return null;
    }

    private readonly record struct Subject(string Namespace, string Kind, string Name);

    /// <summary>A binding paired with one of its subjects.</summary>
    private sealed class Grant(Binding binding, Subject subject)
    {
        private string? _reason;

        public Binding Binding => binding;

        /// <summary>The authorization reason. All requests share one string, because the audit log and the history retain it.</summary>
        public string Reason => _reason ??= "RBAC: allowed by " + binding.Describe(subject);
    }

    private sealed record Binding(ObjectKey Key, ObjectKey Role, string RoleKind, ImmutableArray<Subject> Subjects)
    {
        /// <summary>Describes the binding and subject in upstream's words.</summary>
        /// <remarks>Kubernetes: plugin/pkg/auth/authorizer/rbac</remarks>
        public string Describe(Subject subject)
        {
            const string Account = "system:serviceaccount:";
            (string kind, string name) = subject.Kind == "G" ? ("Group", subject.Name)
                : subject.Name.StartsWith(Account, StringComparison.Ordinal)
                    && subject.Name[Account.Length..].Split(':') is [{ } own, { } who]
                ? ("ServiceAccount", $"{who}/{own}") : ("User", subject.Name);
            return (Key.Namespace.Length == 0 ? $"ClusterRoleBinding {GoQuote.Of(Key.Name)}"
                : $"RoleBinding {GoQuote.Of($"{Key.Name}/{Key.Namespace}")}")
                + $" of {RoleKind} {GoQuote.Of(Role.Name)} to {kind} {GoQuote.Of(name)}";
        }

        public static Binding From(KubeObject obj)
        {
            JsonElement roleRef = obj.Root.Get("roleRef");
            string kind = roleRef.Text("kind");
            ObjectKey role = new(kind == "ClusterRole" ? "" : obj.Namespace, roleRef.Text("name"));
            ImmutableArray<Subject> subjects =
                [.. obj.Root.Items("subjects").Select(s => SubjectOf(s, obj.Namespace)).OfType<Subject>().Distinct()];
            return new Binding(obj.Key, role, kind, subjects);
        }

        private static Subject? SubjectOf(JsonElement subject, string space)
        {
            string name = subject.Text("name");
            switch (subject.Text("kind"))
            {
                case "User":
                    return new Subject(space, "U", name);
                case "Group":
                    return new Subject(space, "G", name);
                case "ServiceAccount":
                    string own = subject.Text("namespace");
                    own = own.Length == 0 ? space : own;
                    return own.Length == 0 ? null : new Subject(space, "U", $"system:serviceaccount:{own}:{name}");
                default:
                    return null;
            }
        }
    }

    private sealed record State(
        ImmutableDictionary<ObjectKey, List<PolicyRule>> Rules,
        ImmutableDictionary<string, KubeObject> ClusterRoles,
        ImmutableDictionary<ObjectKey, Binding> Bindings,
        ImmutableDictionary<Subject, ImmutableArray<Grant>> BySubject)
    {
        public static State Empty { get; } = new(
            ImmutableDictionary<ObjectKey, List<PolicyRule>>.Empty,
            ImmutableDictionary.Create<string, KubeObject>(StringComparer.Ordinal),
            ImmutableDictionary<ObjectKey, Binding>.Empty,
            ImmutableDictionary<Subject, ImmutableArray<Grant>>.Empty);

        public State With(Binding binding)
        {
            ImmutableDictionary<Subject, ImmutableArray<Grant>>.Builder index = BySubject.ToBuilder();
            foreach (Subject subject in binding.Subjects)
            {
                // Sorted by name, so that answers do not depend on the order in which bindings arrive.
                ImmutableArray<Grant> there = index.TryGetValue(subject, out ImmutableArray<Grant> known) ? known : [];
                index[subject] = there.Insert(
                    there.Count(g => string.CompareOrdinal(g.Binding.Key.Name, binding.Key.Name) < 0), new Grant(binding, subject));
            }

            return this with { Bindings = Bindings.SetItem(binding.Key, binding), BySubject = index.ToImmutable() };
        }

        public State Without(ObjectKey key)
        {
            if (!Bindings.TryGetValue(key, out Binding? old))
            {
                return this;
            }

            ImmutableDictionary<Subject, ImmutableArray<Grant>>.Builder index = BySubject.ToBuilder();
            foreach (Subject subject in old.Subjects)
            {
                ImmutableArray<Grant> rest = index[subject].RemoveAll(g => g.Binding.Key == key);
                if (rest.IsEmpty)
                {
                    index.Remove(subject);
                }
                else
                {
                    index[subject] = rest;
                }
            }

            return this with { Bindings = Bindings.Remove(key), BySubject = index.ToImmutable() };
        }
    }
}
