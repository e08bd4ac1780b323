use exercises::{Judge, role, together};

use super::bakery::Bakery;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("A customer buys a loaf, while the baker bakes one.", || {
        let bakery = Bakery::default();
        together([
            role("customer", || {
                assert!(bakery.buy() == "rye", "the customer does not get the loaf");
            }),
            role("baker", || bakery.bake("rye".to_owned())),
        ]);
    });
    judge.check("The baker bakes two loaves. A customer comes later and buys both.", || {
        let bakery = Bakery::default();
        together([role("baker", || ["rye", "wheat"].map(|loaf| bakery.bake(loaf.to_owned())))]);
        let [mut loaves] = together([role("customer", || [bakery.buy(), bakery.buy()])]);
        loaves.sort();
        assert!(loaves == ["rye", "wheat"], "the customer gets {loaves:?}");
    });
}
