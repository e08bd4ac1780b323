//! A customer buys a lamp: the shop asks the warehouse. Each could run on a machine of its own. The header `traceparent`
//! goes from one to the next, so that what all of them did stands in one trace. Where did the time go?
//!
//! `cargo run -p backends --example trace`

use std::collections::HashMap;
use std::error::Error;
use std::iter::successors;
use std::time::Duration;

use backends::shop::shop_client::ShopClient;
use backends::shop::shop_server::{self, ShopServer};
use backends::shop::warehouse_client::WarehouseClient;
use backends::shop::warehouse_server::{self, WarehouseServer};
use backends::shop::{Item, Parcel};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use tokio::time::{sleep, timeout};
use tonic::codegen::http;
use tonic::transport::server::{Router, TcpIncoming};
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status};
use tracing::level_filters::LevelFilter;
use tracing::{Instrument as _, Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::{layer::SubscriberExt as _, util::SubscriberInitExt as _};

const HEADER: &str = "traceparent";

/// Every request says in which span it was sent.
fn with_span(mut request: Request<()>) -> Result<Request<()>, Status> {
    let mut headers = HashMap::new();
    TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
    if let Some(span) = headers.get(HEADER) {
        let span = span.parse().map_err(|_| Status::internal("a span that fits no header"))?;
        request.metadata_mut().insert(HEADER, span);
    }
    Ok(request)
}

/// Whoever answers does so in a span below that one.
fn below_it(request: &http::Request<()>) -> Span {
    let header = request.headers().get(HEADER).and_then(|span| span.to_str().ok());
    let headers = header.map(|span| (HEADER.to_owned(), span.to_owned()));
    let headers: HashMap<_, _> = headers.into_iter().collect();
    let span = info_span!("answer", otel.name = request.uri().path());
    let _ = span.set_parent(TraceContextPropagator::new().extract(&headers));
    span
}

struct Warehouse;

#[tonic::async_trait]
impl warehouse_server::Warehouse for Warehouse {
    #[expect(clippy::disallowed_methods, reason = "so long it takes")]
    async fn pack(&self, item: Request<Item>) -> Result<Response<Parcel>, Status> {
        sleep(Duration::from_millis(20)).instrument(info_span!("find it")).await;
        sleep(Duration::from_millis(100)).instrument(info_span!("wrap it")).await;
        Ok(Response::new(Parcel { text: format!("a parcel with a {}", item.into_inner().name) }))
    }
}

struct Shop {
    warehouse: Channel,
}

#[tonic::async_trait]
impl shop_server::Shop for Shop {
    async fn buy(&self, item: Request<Item>) -> Result<Response<Parcel>, Status> {
        let mut warehouse = WarehouseClient::with_interceptor(self.warehouse.clone(), with_span);
        warehouse.pack(item.into_inner()).instrument(info_span!("ask the warehouse")).await
    }
}

/// Serves on a free port, and returns the way there.
fn start(add: impl FnOnce(&mut Server) -> Router) -> Result<Channel, Box<dyn Error>> {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?;
    let address = format!("http://{}", incoming.local_addr()?);
    let service = add(&mut Server::builder().trace_fn(below_it));
    tokio::spawn(service.serve_with_incoming(incoming));
    Ok(Endpoint::new(address)?.connect_lazy())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // In earnest, take the exporter of `opentelemetry-otlp`: it sends them to Jaeger, Tempo or whatever you have.
    let exporter = InMemorySpanExporter::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone()).build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop"));
    tracing_subscriber::registry().with(LevelFilter::INFO).with(layer).init();

    let warehouse = start(|server| server.add_service(WarehouseServer::new(Warehouse)))?;
    let shop = start(|server| server.add_service(ShopServer::new(Shop { warehouse })))?;
    let mut shop = ShopClient::with_interceptor(shop, with_span);
    let lamp = Item { name: "lamp".into() };
    let parcel = shop.buy(lamp).instrument(info_span!("buy a lamp")).await?.into_inner();
    println!("{}", parcel.text);

    // A service ends its span when the answer is on its way.
    let all = async {
        while exporter.get_finished_spans().is_ok_and(|spans| spans.len() < 6) {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(10), all).await?;
    let mut spans = exporter.get_finished_spans()?;
    spans.sort_by_key(|span| span.start_time);
    let above =
        |span: &&SpanData| spans.iter().find(|it| it.span_context.span_id() == span.parent_span_id);
    let depths: Vec<_> = spans.iter().map(|span| successors(Some(span), above).count()).collect();
    for (span, depth) in spans.iter().zip(&depths) {
        let took = span.end_time.duration_since(span.start_time)?.as_millis();
        println!("{took:>4} ms {:width$}{}", "", span.name, width = 2 * depth);
    }
    assert_eq!(depths, [1, 2, 3, 4, 5, 5], "all are in one trace");
    Ok(())
}

#[test]
fn what_both_services_do_is_in_one_trace() {
    main().unwrap();
}
